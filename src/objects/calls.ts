/** What gateways ask of the owner of a table. All of it travels as JSON, one request and one answer each. */

import type { Generation, PageRef, VolumeId } from '../base/index.ts';
import type { BlockRun } from '../mapper/index.ts';
import type { UsageCalls } from './account-usage.ts';
import type { Conditions } from './core/conditions.ts';
import type { MetadataChange } from './core/copies.ts';
import type { Place } from './core/keys.ts';
import type { ListQuery } from './core/listing.ts';
import type { AccountRecord, ContainerRecord, Headers, ObjectRecord } from './core/records.ts';

/** Why nothing was done. */
export type Refusal =
  | 'no-container'
  | 'no-object'
  /** A condition of the client does not hold. */
  | 'unmet'
  /** There are objects in the container. */
  | 'not-empty'
  /** `headersProblem` has the limits. */
  | 'too-many-headers'
  /** The generation of the names is closed: somebody took the upload for dead. It has to be made again. */
  | 'closed';

export interface Refused {
  readonly refused: Refusal;
}

export interface Found {
  readonly account: AccountRecord | null;
  readonly container: ContainerRecord | null;
  readonly object: ObjectRecord | null;
}

export interface ListedContainer {
  readonly name: string;
  readonly objects: number;
  readonly bytes: number;
  readonly modifiedAtMs: number;
}

export interface ListedObject {
  readonly name: string;
  readonly bytes: number;
  readonly etag: string;
  readonly contentType: string;
  readonly modifiedAtMs: number;
}

/** `packed-list.ts` reads it. */
export interface PackedList {
  readonly names: readonly string[];
  /** Of each name's record; 0 for a subdirectory, which has none. */
  readonly lengths: readonly number[];
  /** One after the other, in base64. */
  readonly records: string;
}

/** An upload or a copy at its end. It may be asked for again where its answer was lost, and is done once. */
export interface Commit extends Place {
  /** Never used before. */
  readonly upload: string;
  /** Under which its blocks are named, or would be if it had any. */
  readonly generation: Generation;
  readonly conditions: Conditions;
  /** Sent from feature level 4. It replaces `conditions`, and the metadata of the request. */
  readonly inPlace?: InPlaceCopy;
}

/**
 * A copy onto its own source, whose data the gateway has read. The owner applies the change to the metadata that the
 * object has when it commits.
 */
export interface InPlaceCopy extends MetadataChange {
  /** Of the data that was read. */
  readonly etag: string;
  readonly fromConditions: Conditions;
}

export interface UploadCommit extends Commit {
  readonly headers: Headers;
  readonly deleteAt: number | null;
  readonly size: number;
  readonly blockBytes: number;
  readonly blocks: readonly BlockRun[];
  readonly etag: string;
  readonly contentType: string;
}

export interface CopyCommit extends Commit, MetadataChange {
  readonly from: Place;
  readonly fromConditions: Conditions;
}

/** A copy of a snapshot of the registry: the object has what that has, whatever becomes of it. */
export interface SnapshotCopy extends Commit {
  readonly snapshotId: VolumeId;
  readonly headers: Headers;
  readonly deleteAt: number | null;
  readonly contentType: string;
}

export interface Committed {
  readonly etag: string;
  readonly modifiedAtMs: number;
}

export interface ContainerChange {
  readonly account: string;
  readonly container: string;
  /** An empty value takes a header away. */
  readonly headers: Headers;
  /** Makes it where it is missing. */
  readonly mayCreate: boolean;
}

interface Seen extends Place {
  /**
   * Only for requests without an id: the upload that the gateway found there. Its tombstone counts as proof that the
   * request was applied.
   */
  readonly upload: string;
}

export interface ObjectChange extends Seen {
  /** In the place of those that it has. */
  readonly headers: Headers;
  /** Null: stays. */
  readonly contentType: string | null;
  readonly deleteAt: number | null;
  readonly conditions: Conditions;
}

export interface ObjectRemoval extends Seen {
  readonly conditions: Conditions;
}

/** An object, or with null a container. */
export interface Doomed {
  readonly container: string;
  readonly name: string | null;
}

/** A list in one answer has up to so many names; the next begins behind its last one. */
export const LISTED_AT_ONCE = 500;
export const REMOVED_AT_ONCE = 500;

export interface ObjectCalls {
  /** What is there, at each level that is asked for. */
  look(request: {
    readonly account: string;
    readonly container: string | null;
    readonly name: string | null;
  }): Promise<Found>;
  containers(request: { readonly account: string; readonly query: ListQuery }): Promise<PackedList>;
  objects(request: {
    readonly account: string;
    readonly container: string;
    readonly query: ListQuery;
  }): Promise<PackedList>;
  /** An empty value takes a header away. */
  changeAccount(request: { readonly account: string; readonly headers: Headers }): Promise<Refused | null>;
  changeContainer(request: ContainerChange): Promise<Refused | { readonly isNew: boolean }>;
  removeContainer(request: { readonly account: string; readonly container: string }): Promise<Refused | null>;
  commit(request: UploadCommit): Promise<Refused | Committed>;
  /** Both objects have the same blocks from then on; nothing is read or written. */
  copy(request: CopyCommit): Promise<Refused | Committed>;
  /** As `copy`, of a snapshot. */
  copySnapshot(request: SnapshotCopy): Promise<Refused | Committed>;
  changeObject(request: ObjectChange): Promise<Refused | Committed>;
  remove(request: ObjectRemoval): Promise<Refused | null>;
  /**
   * Without an id it must not be retried. Up to `REMOVED_AT_ONCE`, objects before containers; an answer for each, in
   * the order of the request.
   */
  removeAll(request: { readonly account: string; readonly doomed: readonly Doomed[] }): Promise<(Refused | null)[]>;
}

/** The first feature level with request ids, receipts and the index clock. */
export const RECEIPTS_LEVEL = 4;

/** The calls that change what clients see. Below feature level 4, only the idempotent ones may be retried. */
export const CHANGES = {
  changeAccount: { idempotent: true },
  changeContainer: { idempotent: true },
  removeContainer: { idempotent: true },
  commit: { idempotent: true },
  copy: { idempotent: true },
  copySnapshot: { idempotent: true },
  changeObject: { idempotent: true },
  remove: { idempotent: true },
  // A second bulk delete could remove a newer object with the same name.
  removeAll: { idempotent: false },
} satisfies Partial<Record<keyof ObjectCalls, unknown>>;

export type Change = keyof typeof CHANGES;

export const isChange = (name: string): name is Change => Object.hasOwn(CHANGES, name);

export interface Attempt {
  /** A stamp, followed by text that is unique to the request. All attempts at a request have the same id. */
  readonly id: string;
  readonly isRetry: boolean;
}

export interface OnceRequest {
  readonly attempt: Attempt;
  readonly name: Change;
  readonly request: unknown;
}

/** Sent between nodes from feature level 4. An owner that has not applied that level yet fails with `unavailable`. */
interface ReceiptCalls {
  /**
   * A stamp for the ids of new requests. Below level 4 the gateway's own node returns null, and does not forward the
   * call.
   */
  stamp(request: Record<string, never>): Promise<string | null>;
  /**
   * Applies a change unless another attempt has, and returns its result. Null: the stamp has expired, and this attempt
   * did nothing.
   */
  once(request: OnceRequest): Promise<{ readonly result: unknown } | null>;
}

/** What a gateway asks of the owner beside that, for the blocks that it writes. */
export interface GenerationCalls {
  /** A generation by which this gateway alone names blocks. */
  openGeneration(request: Record<string, never>): Promise<Generation>;
  /**
   * Those that it still needs, and those that it has released since it said so last. What it does not name for a minute
   * is closed too.
   */
  keepGenerations(request: {
    readonly generations: readonly Generation[];
    readonly released: readonly Generation[];
  }): Promise<null>;
  /** Gives up at once what was replaced or removed before the call, and is kept for those who still read it. */
  giveUpGraves(request: Record<string, never>): Promise<null>;
}

/** `auto`: what the content looks like, a qcow2 for example. `raw`: the bytes as they are. */
export type DiskReading = 'auto' | 'raw';

export interface DiskQuery extends Place {
  readonly reading: DiskReading;
}

/**
 * The disk that is in an object. Block `i` of it is block object `i` of its generation, and what has none reads as
 * zeros.
 */
export interface DiskLayout {
  readonly size: number;
  readonly blockBytes: number;
  readonly blocks: readonly BlockRun[];
}

/** Of an object that is a copy of a snapshot: the map is there already. */
export interface SnapshotDisk extends Omit<DiskLayout, 'blocks'> {
  readonly root: PageRef | null;
}

export interface LayOut extends DiskQuery {
  /** Of the object that was read. */
  readonly upload: string;
  /** Null: the object's own blocks are the disk's. */
  readonly disk: (DiskLayout & { readonly generation: Generation }) | null;
}

export interface DiskMap extends Omit<DiskLayout, 'blocks'> {
  /** Null for a disk of zeros. */
  readonly root: PageRef | null;
  /**
   * It names the map, and is open for a minute: by then a volume has to begin there. Until it is closed nothing that
   * the map leads to is given up.
   */
  readonly generation: Generation;
}

/** What makes disks of objects. */
export interface DiskCalls {
  /** Null where it was not laid out yet. Fails with `not-found` where there is no object. */
  mapDisk(request: DiskQuery): Promise<DiskMap | null>;
  /**
   * Keeps a layout for as long as the object is there. A later one, by somebody who did the same work, is not needed.
   */
  layOut(request: LayOut): Promise<Refused | null>;
}

export type FileCalls = ObjectCalls & ReceiptCalls & GenerationCalls & DiskCalls & UsageCalls;

export type Request<Name extends keyof FileCalls> = Parameters<FileCalls[Name]>[0];
type Reply<Name extends keyof FileCalls> = ReturnType<FileCalls[Name]>;
export type AskFiles = <Name extends keyof FileCalls>(name: Name, request: Request<Name>) => Reply<Name>;

/** All calls about objects, each answered by `ask`. */
export function objectCalls(ask: AskFiles): ObjectCalls {
  const names = ['look', 'containers', 'objects', ...Object.keys(CHANGES)] as (keyof ObjectCalls)[];
  const calls = names.map((name) => [name, (request: never) => ask(name, request)]);
  return Object.fromEntries(calls) as ObjectCalls;
}
