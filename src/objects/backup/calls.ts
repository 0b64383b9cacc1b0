/** The calls with which a backup reads the object index, and a restore fills it. */
import type { Generation, VolumeId } from '../../base/index.ts';
import type { BlockRun } from '../../mapper/index.ts';
import type { NewContent } from '../calls.ts';
import type { NamedNumber } from '../core/moves.ts';
import type { Headers, ObjectBlocks } from '../core/records.ts';
import type { AccessFence } from '../sharing/calls.ts';
import type { SharedPath } from '../sharing/paths.ts';
import type { ContainerName } from '../sharing/records.ts';
import type { AccountRow, BucketRow, VersionRow } from './rows.ts';

/** Distinguishes a bucket from a later one with its name, also of another tenant. */
export interface BucketIdentity extends ContainerName {
  readonly createdAtMs: number;
  readonly tenancy: number;
}

export interface NamedVersion extends Pick<VersionRow, 'name' | 'settings' | 'isLatest'> {
  /** If the name has no current object, this version becomes it, if necessary as a copy with a new number. */
  readonly undelete: boolean;
  /** The version takes the place of unchanged copies from this cluster. */
  readonly replacesCopyOf?: string;
}

export interface RestoredVersion extends NamedVersion {
  /** A new id, because a tombstone may still have the original one. */
  readonly upload: string;
  readonly content: NewContent & { readonly generation: Generation };
}

/** The source of a move, the marker above it, and its target. */
export interface RestoredMove extends NamedNumber {
  readonly marker: number;
  readonly to: NamedNumber;
}

export type Placement =
  /** The index lacks the version, or lacked it before this request. */
  | { readonly state: 'absent'; readonly isLatest: boolean; readonly isCopy?: true }
  | {
      readonly state: 'present';
      readonly isLatest: boolean;
      readonly content: ObjectBlocks;
      readonly holder: string;
      /** Its number, if it is public only in the backup. */
      readonly privateVersion?: number;
    }
  | { readonly state: 'conflict'; readonly problem: string };

type InBucket<Request> = Request & { readonly bucket: BucketIdentity };

/** All are idempotent, none removes a setting, and only older copies are replaced. */
export interface BackupCalls {
  /** Returns entries in their stored form. Keys and values are in base64. */
  scanEntries(request: { readonly from: string; readonly to: string }): Promise<{
    readonly entries: readonly (readonly [key: string, value: string, blocks: readonly BlockRun[]])[];
    readonly next: string | null;
  }>;
  /** Returns false if the metadata does not fit beside that which the account has. */
  restoreAccount(request: Pick<AccountRow, 'account' | 'settings'>): Promise<boolean>;
  /** Creates a bucket together with its configurations. An existing one stays as it is. */
  restoreBucket(
    request: Pick<BucketRow, 'account' | 'container' | 'settings' | 'configurations'> & {
      readonly lastVersion: number;
    },
  ): Promise<null>;
  /** Adds headers, and sets the policy if its revision is still `replaces`. Returns false if the headers do not fit. */
  completeBucket(
    request: InBucket<{ readonly headers: Headers; readonly policy: string | null; readonly replaces: string | null }>,
  ): Promise<boolean>;
  /** Returns what `restoreVersions` would do. */
  placeVersions(request: InBucket<{ readonly versions: readonly NamedVersion[] }>): Promise<Placement[]>;
  restoreVersions(request: InBucket<{ readonly versions: readonly RestoredVersion[] }>): Promise<Placement[]>;
  restoreDisk(
    request: InBucket<Omit<RestoredVersion, 'content'> & { readonly snapshotId: VolumeId }>,
  ): Promise<Placement>;
  /** Returns whether the path has its link afterwards, or null if the bucket has too many shares. */
  restoreShare(
    request: InBucket<AccessFence & { readonly path: SharedPath }>,
  ): Promise<{ readonly hasLink: boolean } | null>;
  /** Links each source to its target, unless one of them has changed. */
  restoreMoves(request: InBucket<{ readonly moves: readonly RestoredMove[] }>): Promise<null>;
  /** Gives the versions under these keys, in base64, their expiry times back. */
  resumeExpiry(request: { readonly keys: readonly string[] }): Promise<null>;
  /** Returns false, and leaves the bucket paused, if a restore has added to it since `deletionPauses` was read. */
  resumeLifecycle(request: ContainerName & { readonly deletionPauses: number }): Promise<boolean>;
}
