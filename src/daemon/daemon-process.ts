/** What the long-running processes of a node have in common. */
import { flushCompileCache } from 'node:module';
import type { Log } from '../base/index.ts';
import { dieOnBugs } from './log.ts';

/** Prepares this process to crash or be killed. Its modules must be loaded. */
export function becomeDaemonProcess(log: Log): void {
  dieOnBugs(log);
  // Node would write the cache only at a normal exit, so each successor would compile all sources again.
  flushCompileCache();
}
