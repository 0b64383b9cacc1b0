/**
 * A **copy** is a version that the restore of another cluster's account has written. Its upload id ends with a digest
 * of that cluster, its name and its metadata. An overwrite or a move gives it another id, and any other change
 * breaks the digest, so no write has to clear a mark. Whatever fails that test counts as written in this cluster.
 */
import { hash } from 'node:crypto';
import { type ComparedVersion, toComparedVersion } from '../../base/index.ts';
import type { IndexCaller } from '../calls.ts';
import { containerOf } from '../codec.ts';
import { exactTime } from '../core/conditions.ts';
import { containersOf, type ObjectKey, placeOf } from '../core/keys.ts';
import { isManifest } from '../core/manifests.ts';
import type { ObjectRecord } from '../core/records.ts';
import { idOf, type VersionId } from '../core/versions.ts';
import { newUploadId } from '../data/upload-ids.ts';
import type { BucketIdentity } from './calls.ts';
import { entriesBelow } from './entries.ts';
import { type VersionRow, versionSettings } from './rows.ts';
import { type ScannedVersion, scanVersions } from './version-scan.ts';

type Settings = VersionRow['settings'];

export interface VersionSummary extends ComparedVersion, Pick<Settings, 'size' | 'modifiedAtMs'> {
  readonly id: VersionId;
  readonly isMarker: boolean;
  readonly isManifest: boolean;
}

/** A name in this cluster, with its versions, newest first. */
export interface PresentName extends ObjectKey {
  /** All its versions with data are unchanged copies. */
  readonly isCopy: boolean;
  /** False if a damaged record is missing from `versions`. */
  readonly isIntact: boolean;
  readonly versions: readonly VersionSummary[];
}

function markOf(clusterId: string, { account, container, name }: ObjectKey, settings: Settings): string {
  const fields = [clusterId, account, container, name, toComparedVersion(settings).fingerprint];
  return `.${hash('sha256', JSON.stringify(fields), 'base64url').slice(0, 12)}`;
}

/** `clusterId` is that of the backup. Without one, the version is no copy. */
export function restoredUploadId(clusterId: string | undefined, key: ObjectKey, settings: Settings): string {
  return newUploadId() + (clusterId === undefined ? '' : markOf(clusterId, key, settings));
}

function summarizeVersion(settings: Settings): VersionSummary {
  const { size, modifiedAtMs, isMarker = false } = settings;
  const compared = toComparedVersion(settings);
  return { ...compared, id: idOf(settings), isMarker, isManifest: isManifest(settings), size, modifiedAtMs };
}

export async function* bucketsOf(index: IndexCaller, account: string): AsyncGenerator<BucketIdentity> {
  const tenancy = (await index('look', { account, container: null, name: null })).account?.tenancy ?? 0;
  for await (const entry of entriesBelow(index, containersOf(account)))
    yield { account, container: placeOf(entry.key).container, createdAtMs: containerOf(entry)!.createdAtMs, tenancy };
}

/** Yields the names of a bucket in key order. A name with a damaged record is no copy. */
export async function* scanNames(
  index: IndexCaller,
  bucket: BucketIdentity,
  clusterId: string,
): AsyncGenerator<PresentName> {
  const describe = (found: readonly ScannedVersion[]): PresentName => {
    const key = { account: bucket.account, container: bucket.container, name: found[0]!.name };
    const records = found.flatMap(({ record }): ObjectRecord | [] => (typeof record === 'string' ? [] : record));
    const withData = records.filter(({ isMarker }) => !isMarker);
    const isUnchanged = (record: ObjectRecord) =>
      record.upload.endsWith(markOf(clusterId, key, versionSettings(record)));
    const isIntact = records.length === found.length;
    const isCopy = isIntact && withData.length > 0 && withData.every(isUnchanged);
    return { ...key, isCopy, isIntact, versions: records.map((record) => summarizeVersion(versionSettings(record))) };
  };
  let found: ScannedVersion[] = [];
  for await (const version of scanVersions(index, bucket)) {
    if (found.length > 0 && found[0]!.name !== version.name) {
      yield describe(found);
      found = [];
    }
    found.push(version);
  }
  if (found.length > 0) yield describe(found);
}

/**
 * Deletes these versions for good, oldest first, so that no old one becomes current. Returns false if one is locked, or
 * has changed since the scan.
 */
export async function removeCopy(index: IndexCaller, { account, container, name, versions }: PresentName) {
  for (const { id: version, etag, modifiedAtMs, isMarker } of versions.toReversed()) {
    const conditions = { ...(!isMarker && { match: [etag] }), unmodifiedSinceMs: exactTime(modifiedAtMs) };
    const result = await index('removeVersion', { account, container, name, version, conditions });
    if ('refused' in result && result.refused !== 'no-object') return false;
  }
  return true;
}
