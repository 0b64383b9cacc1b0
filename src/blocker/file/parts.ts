/** The state and dependencies that all modules of one file store share. */
import type { Clock, Log, PinnedDirectory, Semaphore, Turns } from '../../base/index.ts';
import type { RunLogTask } from './log/tasks.ts';
import type { SmallReads } from './reads/small-reads.ts';
import type { Reserve } from './reserve/reserve.ts';
import type { HeldObjects } from './sync/held-objects.ts';
import type { FileSystemSyncs } from './sync/syncfs.ts';
import type { UnsyncedFiles } from './sync/unsynced-files.ts';
import type { DescriptorCache } from './system/descriptors.ts';
import type { FileSystem } from './system/file-system.ts';
import type { OwnerProcess } from './system/owner-process.ts';
import type { StallBackoff } from './system/stall-backoff.ts';
import type { WriteThread } from './write-thread.ts';

/** The subset that is needed to read logs and to take them over. */
export interface LogParts {
  readonly directory: string;
  /** Identifies this boot of the host. The page cache keeps written data until the next boot. */
  readonly bootId: string;
  /** The process identity that this store's owners record in their logs. */
  readonly process: OwnerProcess;
  /** Returns true only if it is proven that no thread of the process is still running. */
  readonly isDead: (owner: OwnerProcess) => boolean;
  readonly files: FileSystem;
  /**
   * True if several hosts use the directory (`shared-files.ts`). Every acknowledged write is then on the server and
   * visible to any next owner, and a log with another boot id may belong to a live host.
   */
  readonly isShared: boolean;
  /** True if no other host uses the directory, so that an owner with another boot id is dead. */
  readonly isAlone: boolean;
}

/** Views of the file system with different access to the reserve. `files` may use all of it. */
export interface SpaceParts {
  /** Null if the store was opened without a reserve. */
  readonly reserve: Reserve | null;
  /** For the data of guests and uploads, which never uses the reserve. */
  readonly dataFiles: FileSystem;
  /** These two may use a part of the reserve. */
  readonly fenceFiles: FileSystem;
  readonly pageFiles: FileSystem;
}

export interface FileStoreParts extends LogParts, SpaceParts {
  /** A simulated disk has none. */
  readonly pin?: PinnedDirectory | undefined;
  readonly clock: Clock;
  readonly log: Log;
  readonly runLogTask: RunLogTask;
  /** False if no synchronous call may wait for the disk: in the data process, and in a shared directory. */
  readonly mayBlock: boolean;
  /** The largest transfer that may bypass libuv's thread pool. It is negative in a shared directory. */
  readonly smallBytes: number;
  readonly smallReads: SmallReads;
  readonly writeThread: WriteThread | undefined;
  readonly descriptors: DescriptorCache;
  readonly unsynced: UnsyncedFiles;
  readonly held: HeldObjects;
  /** Syncs the data that dead owners left in the page cache, and objects that were closed before their sync. */
  readonly fileSystemSyncs: FileSystemSyncs;
  /** The number of files that each volume syncs concurrently. */
  readonly syncParallelism: number;
  readonly syncSlots: Semaphore;
  /** The backoff for small writes, which block if the kernel throttles writers or a flush keeps the disk busy. */
  readonly backoff: StallBackoff;
  /** The scheduler of this process's takeovers. */
  readonly takeovers: Turns;
  /** True if fences use `link-fence.ts`. */
  readonly fencesByLink: boolean;
  /** True on a local file system that behaves as `padding.ts` describes. */
  readonly padsFiles: boolean;
  /** File system features. Each is assumed to work until a call shows otherwise. */
  readonly features: { sharesExtents: boolean };
}
