/**
 * `fdatasync` through the read helper's thread (ADR 21), which starts at once on the event loop's core. libuv's thread
 * pool first wakes another core, and a client that flushes after each write would wait for that every time.
 */
import { getSystemErrorMessage } from 'node:util';
import { assert, systemErrorName } from '../../../base/index.ts';
import type { ReadHelper } from '../reads/read-helper.ts';
import type { FileSystem } from '../system/file-system.ts';

type SyncDone = Parameters<FileSystem['fdatasync']>[1];

/**
 * The thread takes a sync only while no other is in flight: a flush of many files needs the other cores. A process may
 * call this once, on its main thread.
 */
export function withSyncThread(files: FileSystem, helper: ReadHelper): FileSystem {
  const results = new Int32Array(2);
  let waiter: SyncDone | null = null;
  let pooledSyncs = 0;
  const complete = (): void => {
    const done = waiter;
    assert(done !== null, 'the thread completes each sync once');
    waiter = null;
    // The kernel reports a write-back error only once, so a failed sync must not be repeated.
    done(results[1] === 0 ? null : syncError(results[1]!));
  };
  const trySync = (fd: number, done: SyncDone): boolean => {
    const completed = helper.startSync(fd);
    if (completed < 0) return false;
    waiter = done;
    if (completed > 0) process.nextTick(complete);
    return true;
  };
  if (helper.openSyncer(results, complete) < 0) return files;
  return {
    ...files,
    fdatasync(fd, done) {
      if (waiter === null && pooledSyncs === 0 && trySync(fd, done)) return;
      files.fdatasync(fd, (error) => {
        pooledSyncs--;
        done(error);
      });
      pooledSyncs++;
    },
  };
}

function syncError(errno: number): NodeJS.ErrnoException {
  const code = systemErrorName(errno) ?? 'UNKNOWN';
  return Object.assign(new Error(`${code}: ${getSystemErrorMessage(errno)}, fdatasync`), {
    errno,
    code,
    syscall: 'fdatasync',
  });
}
