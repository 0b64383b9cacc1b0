/** What the long-running processes of a node have in common. */
import { flushCompileCache } from 'node:module';
import type { Log } from '../base/index.ts';
import { dieOnBugs } from './log.ts';

/** Prepares this process to crash or be killed. Its modules must be loaded. */
export function becomeDaemonProcess(log: Log): void {
  dieOnBugs(log);
  saveCompiledModules();
}

/**
 * Node would write its compile cache only at a normal exit, so each successor of a killed process would compile all
 * sources again. A process repeats this call once its network has started, which loads libp2p.
 */
export function saveCompiledModules(): void {
  flushCompileCache();
}
