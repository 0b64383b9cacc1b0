/** The records of the object index. They are sent between processes as JSON. */

import type { PageRef, VolumeId } from '../../base/index.ts';
import type { BlockRun } from '../../mapper/index.ts';
import type { ObjectAttributes } from './attributes.ts';
import type { Classified } from './classes.ts';
import type { LockConfiguration } from './locks.ts';
import type { HistoryFields } from './moves.ts';
import type { PieceContent } from './pieces.ts';

/** The limit on the name of an object. */
export const MAX_NAME_BYTES = 1024;

/** Metadata that clients have set, by lower-case HTTP header name. Each character of a value is one byte. */
export type Headers = Readonly<Record<string, string>>;

/** Always exact, because they change in the same step as the objects. */
interface Counts {
  readonly objects: number;
  readonly bytes: number;
  /** The versions that are not current objects, with delete markers. Absent counts are 0. */
  readonly versions?: number;
  /** Without the uncharged versions. */
  readonly versionBytes?: number;
  /** Those of `versions` that count towards no quota. See `index/move-links.ts`. */
  readonly unchargedVersions?: number;
  /** The charges of unfinished multipart uploads. See `uploadCharge`. */
  readonly partBytes?: number;
  /** The charges of pending uploads, and for an account also the posted blocks that no upload has asked for. */
  readonly postedBytes?: number;
}

/** An absent field sets no limit. */
export interface Quota {
  readonly bytes?: number;
  readonly objects?: number;
}

/** `folderLink` stands for the links and shares that end with the last file of their folder. */
export type AccessKind = 'link' | 'folderLink' | 'share' | 'group' | 'urlKey' | 'acl' | 'objectAcl' | 'policy';

export interface Revocations {
  /**
   * When access of each kind was last reduced. No older backup restores that kind. An account also has the times of
   * its deleted buckets.
   */
  readonly revokedAtMs?: Readonly<Partial<Record<AccessKind, number>>>;
}

export interface CopiedChange {
  /** A restore repeats a change of its source, which leaves no time in this cluster. */
  readonly isCopied?: true;
}

export interface AccountRecord extends Counts, Revocations {
  readonly containers: number;
  /** Only operators change it. */
  readonly quota?: Quota;
  /** The last version number that was issued. */
  readonly lastVersion?: number;
  /** Multipart and pending uploads. This and the next two counts omit old records; see `index/account-counts.ts`. */
  readonly openUploads?: number;
  /** The entries of the account's users for posted blocks that no object has taken yet. */
  readonly postedHashes?: number;
  /** The hidden snapshots that objects, old versions and tombstones hold. */
  readonly hiddenSnapshots?: number;
  /** How often the account has lost its users together with its data. Absent for 0. */
  readonly tenancy?: number;
  /** When `account reset` last ended the links and temporary URL keys. Each reset raises it. */
  readonly accessResetAtMs?: number;
  readonly headers: Headers;
  /** Wall-clock time, like all timestamps of these records. */
  readonly createdAtMs: number;
}

/** Its class is the default for new objects. */
export interface ContainerRecord extends Counts, Revocations, Classified {
  /** Absent if versioning has never been enabled. */
  readonly versioning?: 'enabled' | 'suspended';
  /** Present once object lock has been enabled. */
  readonly lock?: LockConfiguration;
  /** Without it, no request looks for shares or links. */
  readonly hasShares?: true;
  /** The number of unfinished multipart uploads. Absent for 0. */
  readonly uploads?: number;
  /** The container holds the claim of its name as a bucket. */
  readonly hasClaim?: true;
  /** How often restores have paused the lifecycle rules and expiry since they last resumed. */
  readonly deletionPauses?: number;
  /** The revision of each stored configuration. */
  readonly configurations?: Readonly<Partial<Record<ConfigurationKind, string>>>;
  readonly headers: Headers;
  readonly createdAtMs: number;
  /** The time of the last metadata change. */
  readonly modifiedAtMs: number;
}

/** An object's data in the store. It consists of pieces, except in an object of version 0.3.0. */
export interface ObjectBlocks extends PieceContent {
  readonly size: number;
  readonly blockBytes: number;
  /** Content without pieces: the block objects of all runs in order. All but the last are full. */
  readonly blocks: readonly BlockRun[];
}

/** A hidden snapshot in the registry that belongs to one object. */
export interface KeptSnapshot {
  readonly id: VolumeId;
  /** Null if the snapshot is all zeros. */
  readonly root: PageRef | null;
}

/** The size and the ETag of the content that a static manifest describes. */
export interface StaticTotals {
  readonly size: number;
  readonly etag: string;
}

/** See `core/versions.ts`. All are absent in an object of version 0.3.0. */
export interface VersionFields {
  readonly version?: number;
  /** Absent for the `null` version. */
  readonly isVersioned?: true;
  /** A delete marker, which has no content and is never a current object. */
  readonly isMarker?: true;
}

/** What a delete marker records for the trash. */
export interface DeletionFields {
  /** The object has got another name in its account. */
  readonly isMoved?: true;
  /** The path of the share that decided who had access to the object. */
  readonly sharedPath?: string;
  /** If that share hid the object: the digests of its audiences and links. See `hiddenReaders`. */
  readonly readers?: string;
}

/** A checksum that the uploading client has asked for. */
export interface Checksum {
  /** S3's name, such as `CRC32`. */
  readonly algorithm: string;
  /** In base64. The checksum of the checksums of N parts ends with `-N`. */
  readonly value: string;
}

export interface ObjectRecord extends VersionFields, DeletionFields, HistoryFields, ObjectBlocks, Classified {
  /** The snapshot that has the data instead of `blocks`. Null for an uploaded object. */
  readonly snapshot: KeptSnapshot | null;
  /** The unique id of the upload or copy that created the object. */
  readonly upload: string;
  /** The object's identity, which outlasts overwrites and moves. Absent if it is `upload`. */
  readonly firstUpload?: string;
  /** The MD5 in hex, the tag of the snapshot, or another unique tag of content whose MD5 is unknown. */
  readonly etag: string;
  /** The Merkle hash in hex. Present if all pieces have a SHA-256, and all but the last are full. */
  readonly merkle?: string;
  /** Present if a multipart upload has formed the content. See `Piece.part`. */
  readonly partCount?: number;
  /**
   * `ACCOUNT:USER` of the request that created the object, or that last set its dynamic manifest. Absent for a
   * temporary URL, and in an object of version 0.3.0. `writers.ts` has the suffix of a restricted key.
   */
  readonly writer?: string;
  /** Present if the object's own content is a static manifest. Counts and quotas use only the own size. */
  readonly slo?: StaticTotals;
  readonly checksum?: Checksum;
  readonly attributes?: ObjectAttributes;
  readonly contentType: string;
  readonly headers: Headers;
  readonly modifiedAtMs: number;
  /** With versioning: the version's first time, if a change of metadata has renewed it. */
  readonly writtenAtMs?: number;
  /** The expiry time in Unix seconds, or null for none. */
  readonly deleteAt: number | null;
  /** The expiry time of a restored object, until an operator confirms the restore. */
  readonly pausedDeleteAt?: number;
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
 * downloads in flight.
 */
export interface Tombstone extends IndexTime, PieceContent {
  /** The object's snapshot, which is dropped with the tombstone. */
  readonly snapshot: VolumeId | null;
  /** The result of the upload, for the response to a retry. */
  readonly etag: string;
  readonly modifiedAtMs: number;
}

/** The lifecycle walk finds the kinds that start with `lifecycle` in one key range. */
export type ConfigurationKind = 'policy' | 'cors' | 'lifecycle' | 'lifecycleTrash' | 'tags';
