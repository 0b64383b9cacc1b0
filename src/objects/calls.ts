/** The calls from object gateways to the owner of the object index. Requests and responses are JSON. */

import type { Generation, PageRef, VolumeId } from '../base/index.ts';
import type { ObjectName } from '../blocker/index.ts';
import type { BlockRun } from '../mapper/index.ts';
import type { Publisher } from '../registry/index.ts';
import type { BackupCalls } from './backup/calls.ts';
import { type BucketCalls, REPEATABLE_BUCKET_CALLS } from './buckets/calls.ts';
import type { AttributeChange } from './core/attributes.ts';
import type { Classified } from './core/classes.ts';
import type { Conditions } from './core/conditions.ts';
import type { MetadataChange } from './core/copies.ts';
import type { HashmapSubject } from './core/hashmaps.ts';
import type { ObjectKey } from './core/keys.ts';
import type { LimitRefusal } from './core/limits.ts';
import type { ListQuery, Subdirectory } from './core/listing.ts';
import type { LockConfiguration } from './core/locks.ts';
import type { DeletionLabel, HistoryFields } from './core/moves.ts';
import type { HeldBlock, NewPiece, Piece, PieceContent } from './core/pieces.ts';
import type { QuotaChange } from './core/quotas.ts';
import type {
  AccountRecord,
  ContainerRecord,
  CopiedChange,
  Headers,
  ObjectRecord,
  VersionFields,
} from './core/records.ts';
import type { VersionId } from './core/versions.ts';
import type { PieceMapCalls } from './data/map-calls.ts';
import type { ScanCalls } from './data/scanned-content.ts';
import type { UsageCalls } from './index/account-usage.ts';
import type { LockCalls } from './index/locks.ts';
import type { NameCleanupCalls } from './index/name-cleanup.ts';
import type { PostedCalls } from './index/posted-blocks.ts';
import type { LifecycleSubject } from './lifecycle/rules.ts';
import { type MultipartCalls, REPEATABLE_MULTIPART_CALLS, type UploadCompletion } from './multipart/calls.ts';
import { REPEATABLE_PENDING_CALLS } from './pending/calls.ts';
import {
  type AccessFence,
  REPEATABLE_SHARE_CALLS,
  type ShareCalls,
  type SharingChange,
  type SharingState,
} from './sharing/calls.ts';
import type { Reader } from './sharing/grants.ts';
import type { AccessKeeping, CopyOrigin, MoveRefusal } from './sharing/moves.ts';
import { REPEATABLE_TRASH_CALLS, type TrashCalls } from './trash/calls.ts';

/** The reason why the owner changed nothing. */
export type Refusal =
  | 'no-container'
  | 'no-object'
  /** The multipart upload does not exist, or has ended. */
  | 'no-upload'
  /** A precondition of the request failed. */
  | 'unmet'
  /** The container still has objects or old versions. */
  | 'not-empty'
  /** Another account has claimed the bucket name, or it is reserved. */
  | 'name-taken'
  /** The metadata would exceed `HEADER_LIMITS`. */
  | 'too-many-headers'
  /** The account or the container would exceed its quota. */
  | 'over-quota'
  | LimitRefusal
  | MoveRefusal
  /** No open upload has asked for the block, and the user must not charge the account for it. */
  | 'unrequested-block'
  /** A retention or a legal hold protects the version. */
  | 'locked'
  /** A lock needs a container with object lock and an object that is no manifest. Object lock needs versioning. */
  | ('no-lock' | 'lock-on-manifest' | 'lock-needs-versioning')
  /** A trash needs versioning. A new or shorter retention would delete existing versions. */
  | ('trash-needs-versioning' | 'needs-confirmation')
  /** The request would exceed `SHARING_LIMITS`. */
  | 'sharing-limit'
  /** The revoked access would continue, or continues, by another cause. */
  | 'access-remains'
  /** A public link needs an object that is not a folder marker. */
  | ('nothing-to-publish' | 'public-folder')
  /** The share or the token that allowed the request no longer does. */
  | 'revoked'
  /** The container's policy is not the one that authorized the request, or `assumesDefaultClass` was wrong. */
  | 'policy-changed'
  /** A block that the request wanted to share is no longer where it was found. */
  | 'stale-source'
  /** The upload's generation was closed because its gateway seemed dead. The client must upload again. */
  | 'closed';

export interface Refused {
  readonly refused: Refusal;
}

export interface StatResult {
  readonly account: AccountRecord | null;
  readonly container: ContainerRecord | null;
  readonly object: ObjectRecord | null;
  /** Only from `lookShared`. */
  readonly sharing?: SharingState;
}

export interface ListedContainer {
  readonly name: string;
  readonly objects: number;
  readonly bytes: number;
  readonly modifiedAtMs: number;
  /** Absent for a virtual container, and in a listing of shares. */
  readonly createdAtMs?: number;
}

export interface ListedObject extends Classified {
  readonly name: string;
  readonly bytes: number;
  readonly etag: string;
  /** Present for a static large object, where `bytes` is its total size and `etag` that of the manifest. */
  readonly sloEtag?: string;
  readonly contentType: string;
  readonly modifiedAtMs: number;
  /** See `ObjectRecord.merkle`. */
  readonly merkle?: string;
  /** The expiry time. An expired object is listed until the index owner has removed it. */
  readonly deleteAt?: number;
  /** The manifest of a dynamic large object, which is listed with its own size and ETag. */
  readonly isDynamic?: true;
}

/** A listing on the wire; see `packed-list.ts`. */
export interface PackedList {
  readonly names: readonly string[];
  /** The length of each name's record; 0 for a subdirectory, which has none. */
  readonly lengths: readonly number[];
  /** The concatenated records, in base64. */
  readonly records: string;
}

/** The commit of an upload or a copy. It may be retried after a lost response, and is applied once. */
export interface Commit extends ObjectKey, Classified {
  /** A new, unique id. */
  readonly upload: string;
  /** The generation of the object's blocks. An object without blocks has one too. */
  readonly generation: Generation;
  readonly conditions: Conditions;
  /** It replaces `conditions`, and the metadata of the request. */
  readonly inPlace?: InPlaceCopy;
  /** The source of a move, which the same step removes. It must be unchanged. */
  readonly moved?: ObjectKey & Pick<ObjectRecord, 'upload' | 'modifiedAtMs'> & { readonly access?: AccessKeeping };
  /** Present for a copy or a move, unless the client has allowed an exposure. Needs `unaskedReaders`. */
  readonly origin?: CopyOrigin;
  /** See `ObjectRecord.writer`. */
  readonly writer?: string;
  /** Only a share lets `writer` write here, and it must still do so. `own` stands for `Identity.needsOwnShare`. */
  readonly needsShare?: true | 'own';
  /** The revision of the container's policy when the request was authorized. Absent for no policy. */
  readonly policyRevision?: string;
  /** The gateway has not looked up the container, which must have no class. */
  readonly assumesDefaultClass?: true;
  /** It takes effect together with the object. */
  readonly sharing?: SharingChange;
  /** The object takes the tags of the one that it replaces, if there is one. */
  readonly keepsTags?: true;
  /** The multipart upload that ends in the same step. Its parts must be unchanged. */
  readonly completes?: UploadCompletion;
}

/**
 * A copy onto its own source, whose data the gateway has read. The owner applies the change to the metadata that the
 * object has when it commits.
 */
export interface InPlaceCopy extends MetadataChange {
  /** The ETag of the data that was read. */
  readonly etag: string;
  readonly fromConditions: Conditions;
}

/** The content of a commit. `list` names a complete draft, which was built under the commit's generation. */
export interface NewContent extends PieceContent<NewPiece> {
  readonly size: number;
  readonly blockBytes: number;
  /** Empty if the content consists of pieces. */
  readonly blocks: readonly BlockRun[];
  readonly merkle?: string;
}

export interface UploadCommit extends Commit, NewContent, Pick<ObjectRecord, 'slo' | 'checksum' | 'attributes'> {
  /** The account's posted bytes that this object takes. They must not count twice until they are released. */
  readonly takenPostedBytes?: number;
  /** The tag of the pending upload that ends in the same step. */
  readonly pending?: string | undefined;
  /** See `ObjectRecord.partCount`. */
  readonly partCount?: number;
  readonly headers: Headers;
  readonly deleteAt: number | null;
  readonly etag: string;
  readonly contentType: string;
}

/** If it names a class, the source must be in it. */
export interface CopyCommit extends Commit, MetadataChange {
  readonly from: ObjectKey;
  /** The default is the current object. */
  readonly fromVersion?: number;
  /** A source with another upload id gets the refusal `stale-source`. */
  readonly fromUpload?: string;
  readonly fromConditions: Conditions;
}

/** A copy of a snapshot. The object keeps the data even if the snapshot is removed. */
export interface SnapshotCopy extends Commit, Pick<ObjectRecord, 'checksum' | 'attributes'> {
  readonly snapshotId: VolumeId;
  /** The registry must confirm that this token may still publish the snapshot. */
  readonly publisher?: Publisher;
  readonly headers: Headers;
  readonly deleteAt: number | null;
  readonly contentType: string;
}

export interface Committed extends VersionFields {
  /** Present for a new object in a container with lifecycle rules. */
  readonly lifecycle?: LifecycleSubject;
  readonly etag: string;
  readonly modifiedAtMs: number;
}

/** Without a class, the container keeps its own. */
export interface ContainerChange extends AccessFence, CopiedChange, Classified {
  readonly account: string;
  readonly container: string;
  /** An empty value removes a header. */
  readonly headers: Headers;
  /** Whether to create the container if it does not exist. */
  readonly mayCreate: boolean;
  /** False suspends versioning. */
  readonly isVersioning?: boolean;
  /** Enables object lock, or replaces its configuration. */
  readonly lock?: LockConfiguration;
  /** Versioning is recorded as suspended even if it has never been enabled. */
  readonly recordsSuspension?: true;
  /** A new container must get the claim of its name. An existing one only tries to. */
  readonly isBucket?: true;
}

export interface ObjectChange extends ObjectKey, Pick<Commit, 'writer'> {
  /** These replace all of the object's headers, unless `isMerge` is set. */
  readonly headers: Headers;
  /** The object keeps its other headers, and its expiry time if `deleteAt` is null. */
  readonly isMerge?: true;
  /** Null leaves it unchanged. */
  readonly contentType: string | null;
  readonly deleteAt: number | null;
  readonly conditions: Conditions;
}

interface ObjectRemoval extends ObjectKey {
  readonly deletion?: DeletionLabel;
  readonly conditions: Conditions;
}

interface GovernanceBypass {
  /** A retention in governance mode does not protect the version. */
  readonly bypassesGovernance?: true;
}

/** An object, or a container if `name` is null. */
export interface DeleteTarget {
  readonly container: string;
  readonly name: string | null;
  /** Deletes this version for good. */
  readonly version?: VersionId;
}

export interface VersionRemoval extends ObjectKey, GovernanceBypass {
  readonly version: VersionId;
  readonly conditions: Conditions;
  /** The version must be an unchanged copy from this cluster, or a delete marker. */
  readonly copyOf?: string;
}

/** The result of a deletion that involves versions. */
export interface Removed {
  /** The version that was deleted, or the delete marker that was added. */
  readonly version: VersionId;
  /** The current version afterwards. */
  readonly current?: VersionId;
  /** A delete marker was added although there was no object. */
  readonly wasAbsent?: true;
  /** The deleted version was a delete marker. */
  readonly wasMarker?: true;
}

export interface ListedVersion extends ListedObject, VersionFields, Pick<HistoryFields, 'movedFrom'> {
  readonly isLatest: boolean;
}

export interface VersionPage {
  readonly rows: readonly (ListedVersion | Subdirectory)[];
  readonly hasMore: boolean;
}

interface VersionCalls {
  /** Returns a version, current or old, or a delete marker. */
  findVersion(request: ObjectKey & { readonly version: VersionId }): Promise<ObjectRecord | null>;
  /** With `versionMarker`, the page starts after that version of the query's marker. */
  versions(request: {
    readonly account: string;
    readonly container: string;
    readonly query: ListQuery;
    readonly versionMarker?: VersionId;
  }): Promise<VersionPage>;
  removeVersion(request: VersionRemoval): Promise<Refused | Removed>;
  /** The default version is the current one. */
  changeAttributes(
    request: ObjectKey & GovernanceBypass & { readonly version?: VersionId; readonly change: AttributeChange },
  ): Promise<Refused | Committed>;
}

/** The most names in one response. The next page starts after its last name. */
export const LISTED_AT_ONCE = 500;
export const REMOVED_AT_ONCE = 500;

export interface PiecePage {
  /** The offset of the first piece in the content. */
  readonly start: number;
  readonly pieces: readonly Piece[];
  /** See `HeldBlock`. */
  readonly holder: string;
}

/** All are idempotent. */
export interface PieceCalls {
  /** Adds a page to a draft, which has `offset` bytes so far. The first page creates the draft. */
  appendPieces(request: {
    readonly account: string;
    readonly list: string;
    readonly generation: Generation;
    /** The account's tenancy when the request was authorized. The page is refused if that has ended. */
    readonly tenancy?: number | undefined;
    readonly offset: number;
    readonly pieces: readonly NewPiece[];
  }): Promise<Refused | null>;
  /** Returns the page with the byte at `offset`. Fails with `not-found` if there is none. */
  pieces(request: { readonly list: string; readonly offset: number }): Promise<PiecePage>;
  /** Finds a block of any account in one class. Only a caller that has the content itself may use the result. */
  findBlock(
    request: Classified & {
      readonly account: string;
      readonly sha256: string;
      /** Asks for a copy with which to heal this block. Any class will do. */
      readonly damaged?: ObjectName;
    },
  ): Promise<HeldBlock | null>;
  /** Like `findBlock`, for the hashes that the caller is about to record. See `HashClaims`. */
  claimBlocks(
    request: Classified & { readonly account: string; readonly hashes: readonly string[] },
  ): Promise<(HeldBlock | null)[]>;
  /** Removes a damaged block from the hash index of every account and class. */
  forgetBlock(request: { readonly sha256: string; readonly block: ObjectName }): Promise<null>;
}

interface HashmapPage {
  readonly subject: HashmapSubject;
  readonly page: number;
}

/** All are idempotent. */
export interface HashmapCalls {
  /** Returns null if the page is not stored. */
  hashmapPage(request: HashmapPage): Promise<readonly string[] | null>;
  /**
   * Returns the hashes that are stored afterwards. A page that is stored already stays as it is, except for the hash at
   * the position `corrects`.
   */
  storeHashmapPage(
    request: HashmapPage & { readonly hashes: readonly string[]; readonly corrects?: number },
  ): Promise<readonly string[]>;
  /** Replaces the content of the object with this upload id by the same content in hashed pieces. */
  convertObject(
    request: NewContent & Omit<Commit, 'conditions'> & { readonly merkle: string },
  ): Promise<Refused | null>;
}

export interface ObjectCalls
  extends BucketCalls,
    ShareCalls,
    VersionCalls,
    TrashCalls,
    LockCalls,
    PostedCalls,
    PieceCalls,
    HashmapCalls,
    ScanCalls,
    MultipartCalls {
  /** Returns the records of the account, and of the container and the object if the request names them. */
  look(request: {
    readonly account: string;
    readonly container: string | null;
    readonly name: string | null;
  }): Promise<StatResult>;
  containers(request: { readonly account: string; readonly query: ListQuery }): Promise<PackedList>;
  objects(request: {
    readonly account: string;
    readonly container: string;
    readonly query: ListQuery;
    /** Only the objects that shares open to this user are listed. */
    readonly reader?: Reader;
  }): Promise<PackedList>;
  /** An empty value removes a header. */
  changeAccount(
    request: AccessFence & {
      readonly account: string;
      readonly headers: Headers;
      /** Removed keys and group members count as revoked. A purge does not set this, so that a restore can undo it. */
      readonly revokes?: true;
      readonly quota?: QuotaChange;
      /** The values that these headers must have, or empty ones if they must be absent. */
      readonly expected?: Headers;
    },
  ): Promise<Refused | null>;
  changeContainer(request: ContainerChange): Promise<Refused | { readonly isNew: boolean }>;
  removeContainer(request: { readonly account: string; readonly container: string }): Promise<Refused | null>;
  commit(request: UploadCommit): Promise<Refused | Committed>;
  /** Makes the target share the source's blocks. No data is read or written. */
  copy(request: CopyCommit): Promise<Refused | Committed>;
  /** Like `copy`, with a snapshot as the source. */
  copySnapshot(request: SnapshotCopy): Promise<Refused | Committed>;
  changeObject(request: ObjectChange): Promise<Refused | Committed>;
  /** The result is null unless a delete marker was added. */
  remove(request: ObjectRemoval): Promise<Refused | Removed | null>;
  /**
   * Removes up to `REMOVED_AT_ONCE` targets, objects before containers. Returns a result for each, in the order of the
   * request.
   */
  removeAll(request: {
    readonly account: string;
    readonly doomed: readonly DeleteTarget[];
    readonly deletion?: DeletionLabel;
  }): Promise<(Refused | null)[]>;
}

/** The calls that change what clients see. They are sent only inside `once`. */
const CHANGES = [
  'changeAccount',
  'changeContainer',
  'removeContainer',
  'commit',
  'copy',
  'copySnapshot',
  'changeObject',
  'remove',
  'changeSharing',
  'changeConfiguration',
  'removeVersion',
  'changeAttributes',
  'changeRetention',
  'undelete',
  'moveDeletions',
  'revertObject',
  'purgeVersions',
  'postBlock',
  'createUpload',
  'commitPart',
  'abortUpload',
  'removeAll',
] satisfies (keyof ObjectCalls)[];
const CHANGE_NAMES: ReadonlySet<string> = new Set(CHANGES);

export type Change = (typeof CHANGES)[number];

export const isChange = (name: string): name is Change => CHANGE_NAMES.has(name);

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

/** Whether a call can remove, move or share an object. The rules for that depend on the feature level. */
export function dependsOnLevel(call: { readonly name: string; readonly request: unknown }): boolean {
  if (call.name !== 'once') return false;
  const { name, request } = call.request as OnceRequest;
  if (name !== 'commit') return name !== 'postBlock' && name !== 'commitPart';
  const { moved, origin, sharing } = request as Commit;
  return (moved ?? origin ?? sharing) !== undefined;
}

interface ReceiptCalls {
  /** A stamp for the ids of new requests. */
  stamp(request: Record<string, never>): Promise<string>;
  /**
   * Applies a change unless another attempt has, and returns its result. Null: the stamp has expired, and this attempt
   * did nothing.
   */
  once(request: OnceRequest): Promise<{ readonly result: unknown } | null>;
}

/** The calls that manage the generations in which a gateway writes blocks. */
export interface GenerationCalls {
  /** Returns a generation for this gateway's exclusive use. */
  openGeneration(request: Record<string, never>): Promise<Generation>;
  /**
   * Reports the generations that the gateway still needs, and those that it has released since its last report. A
   * generation that is not reported for a minute is closed too.
   */
  keepGenerations(request: {
    readonly generations: readonly Generation[];
    readonly released: readonly Generation[];
  }): Promise<null>;
  /** Immediately releases the data that tombstones from before the call keep for downloads in flight. */
  giveUpGraves(request: {
    /** The gateways of all live nodes have reported their generations since the index had this epoch. */
    readonly reportedEpoch?: number | undefined;
  }): Promise<null>;
}

/** `auto` detects the image format, such as qcow2, from the content. `raw` takes the bytes as they are. */
export type DiskReading = 'auto' | 'raw';

export interface DiskQuery extends ObjectKey {
  readonly reading: DiskReading;
  /** Only for a manifest: a digest of the ETags and ranges of its segments, which the caller has authorized. */
  readonly segmentsTag?: string;
  /** The upload id of the object that the caller has read. */
  readonly upload?: string;
}

/** The disk in an object. Its block `i` is block object `i` of its generation. Missing blocks read as zeros. */
export interface DiskLayout {
  readonly size: number;
  readonly blockBytes: number;
  readonly blocks: readonly BlockRun[];
}

/** The disk in a copy of a snapshot, whose map already exists. */
export interface SnapshotDisk extends Omit<DiskLayout, 'blocks'> {
  readonly root: PageRef | null;
}

export interface LayOut extends DiskQuery {
  readonly upload: string;
  /** Null if the object's own blocks form the disk. That is stored only for an object without pieces. */
  readonly disk: (DiskLayout & { readonly generation: Generation }) | null;
}

export interface DiskMap extends Omit<DiskLayout, 'blocks'> {
  /** Null for a disk of zeros. */
  readonly root: PageRef | null;
  /**
   * The generation of the map's pages. It stays open for a minute, within which a volume must be cloned from the map.
   * Until it is closed, no block that the map refers to is freed.
   */
  readonly generation: Generation;
}

/** The calls that clone disks from objects. */
export interface DiskCalls extends PieceMapCalls {
  /** Returns null without a stored layout, or for another `upload`. Fails with `not-found` without the object. */
  mapDisk(request: DiskQuery): Promise<DiskMap | null>;
  /** Stores a layout for the lifetime of the object. It replaces only a layout of other segments. */
  layOut(request: LayOut): Promise<Refused | null>;
}

export type IndexCalls = ObjectCalls &
  ReceiptCalls &
  GenerationCalls &
  DiskCalls &
  UsageCalls &
  BackupCalls &
  NameCleanupCalls;

export type Request<Name extends keyof IndexCalls> = Parameters<IndexCalls[Name]>[0];
type Reply<Name extends keyof IndexCalls> = ReturnType<IndexCalls[Name]>;
export type IndexCaller = <Name extends keyof IndexCalls>(
  name: Name,
  request: Request<Name>,
  origin?: CallOrigin,
) => Reply<Name>;

/** The client request that has caused a call. */
export interface CallOrigin {
  /** The account whose windows and turns the request uses. */
  payer: string;
  /** Prevents the idle timeout, and throws `cancelled` if the client has disconnected. */
  readonly keepAlive: () => void;
}

/** The calls of `ObjectCalls` that need no receipt. */
const REPEATABLE = [
  'look',
  'containers',
  'objects',
  'findVersion',
  'versions',
  'surveyLocks',
  'scanContents',
  'appendPieces',
  'pieces',
  'findBlock',
  'claimBlocks',
  'forgetBlock',
  ...REPEATABLE_SHARE_CALLS,
  ...REPEATABLE_MULTIPART_CALLS,
  ...REPEATABLE_BUCKET_CALLS,
  ...REPEATABLE_PENDING_CALLS,
  ...REPEATABLE_TRASH_CALLS,
  'findHashes',
  'reserveBlocks',
  'takeBlocks',
  'forgetPosted',
  'endTenancy',
  'hashmapPage',
  'storeHashmapPage',
  'convertObject',
] satisfies (keyof ObjectCalls)[];

export const OBJECT_CALLS: readonly (keyof ObjectCalls)[] = [...REPEATABLE, ...CHANGES];

/** Returns an `ObjectCalls` that forwards each call to `ask`. */
export function objectCalls(ask: IndexCaller): ObjectCalls {
  const calls = OBJECT_CALLS.map((name) => [name, (request: never) => ask(name, request)]);
  return Object.fromEntries(calls) as ObjectCalls;
}
