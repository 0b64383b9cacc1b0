/** The TypeScript interface and the loader of the optional native read helper (`native/reads.c`). */
import type { Log } from '../../../base/index.ts';
import { describeAddonError, loadAddon } from '../../../base/index.ts';

/** No function throws. A negative result is an errno. */
export interface ReadHelper {
  /** Sets `O_NOATIME`, which requires the file's owner. */
  skipAccessTimes(fd: number): number;
  /** Returns 1 if the page cache has all pages of the range, otherwise 0 (`cachestat`). It starts no read. */
  isCached(fd: number, length: number, position: number): number;
  /** Reads only what is in the page cache (`preadv2` with `RWF_NOWAIT`). Returns the number of bytes. */
  readCached(fd: number, into: Uint8Array, offset: number, length: number, position: number): number;
  /**
   * Starts the one read thread of this process, with its io_uring. `results` receives (slot, result) pairs. Its length
   * must be a power of two, and limits the reads in flight. The event loop calls `completed` with the number of pairs.
   */
  openRing(results: Int32Array, completed: (count: number) => void): number;
  /** The caller must keep `fd` open and `into` referenced until the slot appears in `results`. */
  queueRead(fd: number, into: Uint8Array, offset: number, length: number, position: number, slot: number): number;
  /** Starts the queued reads. Returns the number of pairs that it has written to `results`. */
  submitReads(): number;
  /** The same three functions for the one write thread of this process. */
  openWriter(results: Int32Array, completed: (count: number) => void): number;
  queueWrite(fd: number, data: Uint8Array, offset: number, length: number, position: number, slot: number): number;
  submitWrites(): number;
  /** Starts the one sync thread of this process. `results` has one pair. */
  openSyncer(results: Int32Array, completed: () => void): number;
  /** Starts `fdatasync`, unless one is in flight. Returns 1 if `results` has its pair already, otherwise 0. */
  startSync(fd: number): number;
  /** Returns the process that has connected a Unix socket (`SO_PEERCRED`), or 0 if another pid namespace hides it. */
  peerPid(fd: number): number;
}

/** Loads the helper of the installation in `directory`. Throws if it is missing, stale or built for another system. */
export function loadReadHelper(directory: string): ReadHelper {
  return loadAddon(directory, 'src/blocker/file/native/reads.c', 'build/archipelago_reads.node');
}

/** Like `loadReadHelper`, but logs the error and returns null. */
export function findReadHelper(directory: string, log: Log): ReadHelper | null {
  try {
    return loadReadHelper(directory);
  } catch (error) {
    const reason = describeAddonError(error);
    log.info({ reason }, 'the read helper is not used; `npm run build:read-helper` builds it');
    return null;
  }
}
