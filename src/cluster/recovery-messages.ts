/** The messages with which a recovery inspects the store through the data process. */
import type { PageRef, VolumeId } from '../base/index.ts';

export interface MapSource {
  /** The log; null for a snapshot. */
  readonly id: VolumeId | null;
  /** The root of the map unless the log has a checkpoint. */
  readonly root: PageRef | null;
}

export interface MapReport {
  /**
   * `table`: the object index, which is not inspected further. `unreadable`: the log is corrupt, or the root page is
   * corrupt or missing.
   */
  readonly content: 'volume' | 'table' | 'unreadable';
  readonly hasCheckpoint: boolean;
  /** The block count up to the last block that the readable pages and the journal refer to. */
  readonly blocks: number;
  /** The end of the highest write that may be only in the write log, or 0. */
  readonly loggedEndBytes: number;
  readonly isRootMissing: boolean;
  /** The storage class of the newest block object. Absent if there is none, or the store has no classes. */
  readonly className?: string;
  /** The first page, block, log or write log that is missing or corrupt. */
  readonly problem: string | null;
}

export interface KeptSnapshotQuery {
  /** The log of the object index. */
  readonly id: VolumeId;
  readonly known: readonly VolumeId[];
}

/** A part as returned by the data process. */
export interface RegistryBackupPart {
  readonly set: number;
  readonly part: number;
  /** Base64. */
  readonly bytes: string;
}
