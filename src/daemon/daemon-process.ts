/** What the long-running processes of a node have in common. */
import { flushCompileCache } from 'node:module';
import { type Log, loadTrimmer } from '../base/index.ts';
import { dieOnBugs } from './log.ts';
import { scheduleTrims } from './trim.ts';

/** Prepares this process to crash, be killed or run for months. Its modules must be loaded. */
export function becomeDaemonProcess(log: Log): void {
  dieOnBugs(log);
  saveCompiledModules();
  const trimmer = loadTrimmer();
  if (trimmer !== null) scheduleTrims(trimmer);
}

/**
 * Node would write its compile cache only at a normal exit, so each successor of a killed process would compile all
 * sources again. The call also frees the cache's entries in memory. A process repeats it after it has loaded libp2p or
 * its HTTP server.
 */
export function saveCompiledModules(): void {
  flushCompileCache();
}
