/**
 * The object index as a backup stores it: a sequence of rows in key order, which name no block and no other record. An
 * account precedes its buckets. A bucket is followed by its shares, and then by its versions, the newest of each name
 * first. A version is followed by its pieces.
 *
 * The settings are what remains of a record without its derived fields. A new field of a record therefore fails to
 * compile until it is either omitted here, or added to the schemas in `src/backup/objects`.
 */
import type { ObjectKey } from '../core/keys.ts';
import { withoutHistory } from '../core/moves.ts';
import type { Piece } from '../core/pieces.ts';
import type { AccountRecord, ConfigurationKind, ContainerRecord, ObjectRecord } from '../core/records.ts';
import type { SharedPath } from '../sharing/paths.ts';

const COUNTS = [
  'objects',
  'bytes',
  'versions',
  'versionBytes',
  'unchargedVersions',
  'partBytes',
  'postedBytes',
] as const;

export const accountSettings = (record: AccountRecord) =>
  omit(record, [
    ...COUNTS,
    'containers',
    'openUploads',
    'postedHashes',
    'hiddenSnapshots',
    'tenancy',
    'accessResetAtMs',
    'revokedAtMs',
  ]);

export const bucketSettings = (record: ContainerRecord) =>
  omit(record, [...COUNTS, 'hasShares', 'uploads', 'configurations', 'deletionPauses', 'revokedAtMs']);

export const versionSettings = (record: ObjectRecord) => ({
  ...omit(withoutHistory(record), [
    'upload',
    'blockBytes',
    'blocks',
    'pieces',
    'list',
    'snapshot',
    'merkle',
    'pausedDeleteAt',
  ]),
  firstUpload: record.firstUpload ?? record.upload,
  deleteAt: record.deleteAt ?? record.pausedDeleteAt ?? null,
});

/** The names that do not apply to a row are empty. */
export interface AccountRow extends ObjectKey {
  readonly kind: 'account';
  readonly settings: ReturnType<typeof accountSettings>;
}

export interface BucketRow extends ObjectKey {
  readonly kind: 'bucket';
  readonly settings: ReturnType<typeof bucketSettings>;
  /** Null for a configuration that is lost. */
  readonly configurations: Readonly<Partial<Record<ConfigurationKind, string | null>>>;
  /** The number of share rows. The loss of one could open its objects to the share above it. */
  readonly shares: number;
}

export interface ShareRow extends ObjectKey {
  readonly kind: 'share';
  readonly path: Omit<SharedPath, 'ended'>;
}

export interface VersionRow extends ObjectKey {
  readonly kind: 'version';
  readonly settings: ReturnType<typeof versionSettings>;
  /** The current object, or the delete marker in its place. */
  readonly isLatest: boolean;
  /** Present for a copy of a snapshot. */
  readonly disk?: { readonly blockSize: number; readonly root: string | null };
}

export interface PieceRow extends ObjectKey, Omit<Piece, 'block' | 'sha256' | 'checksums' | 'class'> {
  readonly kind: 'piece';
  readonly offset: number;
  /** Pieces with the same id have the same content. Null for zeros, which can have any length in a disk. */
  readonly id: string | null;
  /** The piece takes part in deduplication. */
  readonly isHashed?: true;
}

/** Stands for rows or data that could not be read. */
export interface GapRow extends ObjectKey {
  readonly kind: 'gap';
  readonly problem: string;
  /** The gap is not in this name, but covers an unknown number of names after it. */
  readonly isRange?: true;
}

export type BackupRow<Content = unknown> =
  | AccountRow
  | BucketRow
  | ShareRow
  | VersionRow
  | GapRow
  | (PieceRow & Content);

/** A restore adds this to the versions of a name that has an older copy. A large object follows all other objects. */
export interface Replacing {
  readonly replacesCopy?: 'at-once' | 'last';
}

function omit<Value extends object, Name extends keyof Value>(value: Value, names: readonly Name[]): Omit<Value, Name> {
  const kept = Object.entries(value).filter(([name]) => !names.includes(name as Name));
  return Object.fromEntries(kept) as Omit<Value, Name>;
}
