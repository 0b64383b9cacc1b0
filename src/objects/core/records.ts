/** What a table knows of accounts, containers and objects. It travels as JSON between processes. */
import type { PageRef, VolumeId } from '../../base/index.ts';
import type { BlockRun } from '../../mapper/index.ts';

/** What clients have set, by the names of HTTP headers in lower case. Their bytes are those of the characters. */
export type Headers = Readonly<Record<string, string>>;

/** Always exact: they change in the same step as the objects. */
interface Counts {
  readonly objects: number;
  readonly bytes: number;
}

export interface AccountRecord extends Counts {
  readonly containers: number;
  readonly headers: Headers;
  /** Wall clock, ms, as all times here. */
  readonly createdAtMs: number;
}

export interface ContainerRecord extends Counts {
  readonly headers: Headers;
  readonly createdAtMs: number;
  /** Of its headers. */
  readonly modifiedAtMs: number;
}

/** Bytes in the store: the block objects of all runs one after the other, each full but the last. */
export interface FileData {
  readonly size: number;
  readonly blockBytes: number;
  readonly blocks: readonly BlockRun[];
}

/** A snapshot that the registry has for this object alone. */
export interface KeptSnapshot {
  readonly id: VolumeId;
  /** Null where it is all zeros. */
  readonly root: PageRef | null;
}

export interface ObjectRecord extends FileData {
  /** What has its bytes in the place of blocks; null for what was uploaded. */
  readonly snapshot: KeptSnapshot | null;
  /** Names the upload or copy that made it, and no other. */
  readonly upload: string;
  /** MD5, in hex; of a snapshot its name. */
  readonly etag: string;
  readonly contentType: string;
  readonly headers: Headers;
  readonly modifiedAtMs: number;
  /** When it deletes itself, in seconds, as clients give it; null: never. */
  readonly deleteAt: number | null;
}

/** A moment in the life of the object index. Times are ordered by epoch first. */
export interface IndexTime {
  /** The owner's epoch. */
  readonly epoch: number;
  /** On that owner's monotonic clock. */
  readonly atMs: number;
}

/** A span on one owner's monotonic clock during which it owned the object index. */
export interface Tenure {
  readonly epoch: number;
  readonly beganMs: number;
  readonly endMs: number;
}

/**
 * The tombstone of an object that was overwritten or deleted, with the time of that change. It keeps the blocks for
 * downloads in flight. Below feature level 4 it also identifies a retried request.
 */
export interface Grave extends IndexTime {
  /** Dropped with it. */
  readonly snapshot: VolumeId | null;
  /** Of the upload, for its answer. */
  readonly etag: string;
  readonly modifiedAtMs: number;
}
