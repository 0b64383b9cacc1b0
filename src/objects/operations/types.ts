/** The results and errors that the operations of the object core share. */

import type { VolumeId } from '../../base/index.ts';
import type { Identity } from '../auth/authentication.ts';
import type { ListedContainer, ListedObject, Refusal, Refused } from '../calls.ts';
import type { Metadata } from '../core/copies.ts';
import type { SnapshotMap } from '../core/hashmaps.ts';
import type { ObjectKey } from '../core/keys.ts';
import type { ByteRange } from '../core/manifests.ts';
import type { ObjectRecord } from '../core/records.ts';

export type ObjectErrorReason =
  | Refusal
  | ('part-number' | 'part-order' | 'bad-part' | 'small-part')
  | ('manifest-by-url' | 'manifest-reach' | 'bad-manifest' | 'too-many-segments')
  | ('unauthenticated' | 'forbidden' | 'bad-signature' | 'read-only' | 'needs-upgrade' | 'rate-limited')
  | ('container-name' | 'object-name' | 'too-large' | 'md5-mismatch' | 'bad-range')
  | ('block-count' | 'block-length' | 'too-many-blocks' | 'hashmap-mismatch' | 'hashmaps-busy')
  | ('manifest-account' | 'own-segment' | 'other-policy');

/** A request that the core refuses. Failures of the cluster or the store are `ArchipelagoError`s instead. */
export class ObjectError extends Error {
  readonly reason: ObjectErrorReason;
  /** The account to which access was denied. */
  readonly account: string | undefined;

  constructor(reason: ObjectErrorReason, account?: string) {
    super(reason);
    this.reason = reason;
    this.account = account;
  }
}

/** Returns the result of a call to the object index, or throws its refusal. */
export function unlessRefused<Result extends object | null>(result: Result | Refused): Result {
  if (result !== null && 'refused' in result) throw new ObjectError(result.refused);
  return result;
}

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

/** Read-only containers that are not in the object index, such as `snapshots`. Lists are in byte order. */
export interface VirtualContainers {
  /** Whether the name is reserved for a virtual container, in every account. */
  has(container: string): boolean;
  containers(account: string, reader: Identity): Promise<ListedContainer[]>;
  /** Returns null if the container does not exist. */
  objects(account: string, container: string, reader: Identity): Promise<ListedObject[] | null>;
  object(account: string, container: string, name: string, reader: Identity): Promise<StoredObject | null>;
}
