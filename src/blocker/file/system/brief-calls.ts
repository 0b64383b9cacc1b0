/**
 * File system calls for a process that may block briefly. On a local file system, close(2) and the open(2) of a cached
 * file cost less than their round trip through libuv's thread pool.
 */
import { constants } from 'node:fs';
import type { Clock } from '../../../base/index.ts';
import type { FileSystem } from './file-system.ts';

/** An open that takes longer has waited for the disk. */
const CACHED_MS = 0.1;
/** The share of its time that the event loop may spend in such opens. */
const BLOCKED_SHARE = 0.2;
const MAX_PAUSE_MS = 10_000;
const WRITES = constants.O_WRONLY | constants.O_RDWR;

export function withBriefCalls(files: FileSystem, clock: Pick<Clock, 'nowMs'>): FileSystem {
  let pausedUntilMs = Number.NEGATIVE_INFINITY;
  return {
    ...files,
    open(path, flags, mode, done) {
      const startedMs = clock.nowMs();
      if ((flags & WRITES) !== 0 || startedMs < pausedUntilMs) return files.open(path, flags, mode, done);
      complete(() => files.openSync(path, flags), done);
      const tookMs = clock.nowMs() - startedMs;
      if (tookMs > CACHED_MS) pausedUntilMs = startedMs + tookMs + Math.min(MAX_PAUSE_MS, tookMs / BLOCKED_SHARE);
    },
    close: (fd, done) => complete(() => files.closeSync(fd), done),
  };
}

function complete<Result>(call: () => Result, done: (error: NodeJS.ErrnoException | null, result: Result) => void) {
  try {
    process.nextTick(done, null, call());
  } catch (error) {
    process.nextTick(done, error);
  }
}
