/** The calls about the trash of a bucket. They are sent from feature level 6. */
import type { Refused } from '../calls.ts';
import type { Subdirectory } from '../core/listing.ts';
import type { ObjectRecord } from '../core/records.ts';
import type { Candidate } from '../lifecycle/rules.ts';
import type { ContainerName } from '../sharing/records.ts';

/** The limit on the targets of one call that changes the trash. */
export const CHANGED_AT_ONCE = 32;

export interface TrashRange extends ContainerName {
  /** With a zero byte at its end, it selects one name. */
  readonly prefix: string;
  /** The `next` of the previous page, or empty. */
  readonly cursor: string;
}

/** A page can be empty without being the last one. */
export interface TrashPage<Row> {
  readonly rows: readonly Row[];
  readonly next: string | null;
}

export interface NamedNumber {
  readonly name: string;
  readonly version: number;
}

export interface Undeletion extends NamedNumber {
  /** All newer versions, newest first. Empty unless they are a few delete markers. */
  readonly markers: readonly number[];
  /** See `VersionHistory.insertions`. */
  readonly insertions: number;
}

/** An old version that a restore would make current. */
export interface RestorableVersion extends Undeletion, Candidate, Pick<ObjectRecord, 'contentType' | 'modifiedAtMs'> {
  /** When it was deleted or overwritten. */
  readonly replacedAtMs: number;
  /** The number of the name's current object or newest delete marker. */
  readonly newest: number;
  readonly current: Pick<ObjectRecord, 'etag' | 'modifiedAtMs'> | null;
  readonly isManifest: boolean;
  /** See `lostShare`. */
  readonly lostShare: string | null;
}

/** The size of a purged version, `locked`, or null for a delete marker and for a version that is spared. */
export type PurgeResult = number | 'locked' | null;

export interface TrashCalls {
  /** Null turns the trash off. */
  changeRetention(
    request: ContainerName & { readonly retentionMs: number | null; readonly isConfirmed: boolean },
  ): Promise<Refused | null>;
  /** Lists the last version of each deleted name, or with `atMs` that of each name which has changed since then. */
  restorableVersions(
    request: TrashRange & { readonly atMs?: number | undefined; readonly isShallow?: boolean },
  ): Promise<TrashPage<RestorableVersion | Subdirectory>>;
  /** Removes the markers, so that the versions are current again. The result is false for a name that has changed. */
  undelete(
    request: ContainerName & { readonly targets: readonly Undeletion[]; readonly mayExpose: boolean },
  ): Promise<boolean[]>;
  /** Lists the versions of each name from the oldest one. */
  purgeableVersions(request: TrashRange & PurgeScope): Promise<TrashPage<NamedNumber>>;
  purgeVersions(
    request: ContainerName & PurgeScope & { readonly targets: readonly NamedNumber[] },
  ): Promise<PurgeResult[]>;
}

export interface PurgeScope {
  /** A name that has a version with a higher number is spared. */
  readonly horizon: number;
  /** Includes the old versions of names that exist or were moved. */
  readonly hasAllVersions: boolean;
}

export const REPEATABLE_TRASH_CALLS = ['restorableVersions', 'purgeableVersions'] satisfies (keyof TrashCalls)[];
