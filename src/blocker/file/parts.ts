/** What all files of one store share. */
import type { Clock, Log, Turns } from '../../base/index.ts';
import type { DescriptorCache } from './descriptors.ts';
import type { FileSystem } from './file-system.ts';
import type { OwnerProcess } from './owner-process.ts';
import type { Pace } from './pace.ts';
import type { Reserve } from './reserve.ts';
import type { UnsyncedFiles } from './unsynced-files.ts';
import type { WholeSyncs } from './whole-syncs.ts';

/** What it takes to read logs and to take them over. */
export interface LogParts {
  readonly directory: string;
  /** Names the time since this host was started: as long as that lasts, the page cache keeps what was written. */
  readonly bootId: string;
  /** What the logs of this store's owners say of their process. */
  readonly process: OwnerProcess;
  /** True only with proof that no thread of that process runs any more. */
  readonly isDead: (owner: OwnerProcess) => boolean;
  readonly files: FileSystem;
  /**
   * Several hosts use the directory (`shared-files.ts`). What anybody was answered is on the server then, whoever comes
   * next, and a log of another boot may be that of a host which is alive.
   */
  readonly isShared: boolean;
  /** No other host uses the directory, so that an owner of another boot is dead. */
  readonly isAlone: boolean;
}

/** `files` may use all of the reserve. */
export interface SpaceParts {
  /** Null if the store was opened without one. */
  readonly reserve: Reserve | null;
  /** For the data of guests and uploads, which never uses the reserve. */
  readonly dataFiles: FileSystem;
  /** These two use a part of it. */
  readonly claimFiles: FileSystem;
  readonly pageFiles: FileSystem;
}

export interface FileStoreParts extends LogParts, SpaceParts {
  readonly clock: Clock;
  readonly log: Log;
  /** Up to here a transfer may be synchronous. 0 where another host has to answer it. */
  readonly smallBytes: number;
  readonly descriptors: DescriptorCache;
  readonly unsynced: UnsyncedFiles;
  /** For what dead owners have left. */
  readonly wholeSyncs: WholeSyncs;
  /** How many files are synced at a time, for each volume. */
  readonly syncParallelism: number;
  /** Of small writes: the kernel may throttle writers, or a flush keep the disk busy. */
  readonly pace: Pace;
  /** In which the process takes volumes over. */
  readonly takeovers: Turns;
  /** What the file system has been found not to do; all is taken to work at first. */
  readonly features: { sharesExtents: boolean };
}
