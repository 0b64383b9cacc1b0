/** An object that has been opened for reading. */
import type { VolumeId } from '../../base/index.ts';
import type { ListedObject } from '../calls.ts';
import type { Metadata } from '../core/copies.ts';
import type { SnapshotMap } from '../core/hashmaps.ts';
import type { ObjectKey } from '../core/keys.ts';
import type { ByteRange } from '../core/manifests.ts';
import type { ObjectRecord } from '../core/records.ts';

export interface StoredObject extends ListedObject {
  /** Whether the ETag is the MD5 of the content. */
  readonly hasMd5: boolean;
  /** The snapshot that has the content, which a copy need not read. */
  readonly snapshotId?: VolumeId;
  /** The content of a snapshot in a virtual container. */
  readonly snapshotMap?: SnapshotMap;
  /** Absent in a virtual container. */
  readonly metadata?: Metadata;
  /** The record in the object index, if that has the content. */
  readonly record?: ObjectRecord;
  /** Present if the content is that of segments. The object then has no `record`. */
  readonly large?: LargeObject;
  /** Yields the bytes from `start` to `end`, exclusive. A chunk is valid until the next one is requested. */
  read(start: number, end: number): AsyncIterable<Uint8Array>;
}

export interface LargeObject {
  readonly kind: 'static' | 'dynamic';
  /** The object's own content. */
  readonly manifest: StoredObject;
  /**
   * Yields the segments of a range, by default of all content, with nested manifests flattened. Fails with a
   * `SegmentError` at a segment that is missing, has changed or must not be read. Empty segments are omitted.
   */
  segments(wanted?: ByteRange): AsyncGenerator<Segment>;
}

/** A range of an object that is not a large object. */
export interface Segment extends ByteRange {
  /** Null for data that is inline in a manifest. */
  readonly key: ObjectKey | null;
  readonly object: StoredObject;
}
