/**
 * The segments of a manifest that is an old version. Swift clients delete them with it, and `swift upload` may
 * overwrite them for its successor, so they are often old versions too. A static manifest has their ETags.
 * A dynamic one has only a prefix, and stands for the segments of its time.
 */
import type { ListedVersion } from '../../calls.ts';
import type { ObjectKey } from '../../core/keys.ts';
import { MANIFEST_HEADER, NO_SEGMENTS_HEADER } from '../../core/manifests.ts';
import type { ObjectRecord } from '../../core/records.ts';
import { numberOf, writtenAt } from '../../core/versions.ts';
import type { ContainerName } from '../../sharing/records.ts';
import type { ObjectCore, RequestContext } from '../context.ts';
import { findFirst, scanVersions, versionsAfter, versionsOfName } from '../version-scans.ts';

/** A client may delete the segments before their manifest. Those that it deleted earlier were no part of it. */
export const DELETION_MS = 3_600_000;

type Moment = Pick<ObjectRecord, 'modifiedAtMs' | 'version'>;

export interface ManifestTime {
  readonly commit: Moment;
  /** The manifest's deletion or overwrite. Its commit, if the next upload has replaced the segments before that. */
  readonly end: Moment;
}

/** Times come first, because a deleted file gets new numbers when its folder is renamed. */
const precedes = (a: Moment, b: Moment): boolean => (a.modifiedAtMs - b.modifiedAtMs || numberOf(a) - numberOf(b)) < 0;

/** Returns null for a current manifest. */
export async function timeOfManifest(
  { core, resource, found }: RequestContext<ObjectKey>,
  manifest: ObjectRecord,
): Promise<ManifestTime | null> {
  if (found.container?.versioning === undefined) return null;
  const successor = await findFirst(versionsAfter(core, resource, numberOf(manifest)));
  if (successor === null) return null;
  const commit = { modifiedAtMs: writtenAt(manifest), version: numberOf(manifest) };
  const next = successor.isDynamic && (await core.index.findVersion({ ...resource, version: numberOf(successor) }));
  const { headers } = manifest;
  const reusesPrefix = next && next.headers[MANIFEST_HEADER] === headers[MANIFEST_HEADER];
  return { commit, end: reusesPrefix && !headers[NO_SEGMENTS_HEADER] ? commit : successor };
}

/** Yields the segments below a prefix in the order of their names, from after the name `marker`. */
export async function* pastSegments(
  core: ObjectCore,
  bucket: ContainerName,
  range: { readonly prefix: string; readonly marker?: string },
  { commit, end }: ManifestTime,
): AsyncGenerator<ListedVersion> {
  let decided: string | null = null;
  for await (const row of scanVersions(core, bucket, range)) {
    if (row.name === decided || !precedes(row, end)) continue;
    if (row.isMarker && precedes(commit, row) && row.modifiedAtMs >= end.modifiedAtMs - DELETION_MS) continue;
    decided = row.name;
    if (!row.isMarker) yield row;
  }
}

/** Returns the newest version of a segment with this ETag. */
export function findSegment(core: ObjectCore, key: ObjectKey, etag: string): Promise<ListedVersion | null> {
  return findFirst(versionsOfName(core, key), (row) => !row.isMarker && (row.sloEtag ?? row.etag) === etag);
}
