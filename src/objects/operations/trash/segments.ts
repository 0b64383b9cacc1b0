/** Swift clients delete the segments of a large object with it. Without them, a restored manifest has no content. */
import { collect } from '../../../base/index.ts';
import type { ListedVersion } from '../../calls.ts';
import {
  MANIFEST_HEADER,
  NO_SEGMENTS_HEADER,
  parseDynamicManifest,
  parseSegmentPath,
  segmentBucketOf,
} from '../../core/manifests.ts';
import { numberOf } from '../../core/versions.ts';
import { objectsIn } from '../../packed-list.ts';
import { inspectOther, isVirtual } from '../context.ts';
import { allowsEffect } from '../effects.ts';
import { DELETION_MS, findSegment, pastSegments, timeOfManifest } from '../large/past-segments.ts';
import { enforcePrefixReach } from '../large/reach.ts';
import { entriesOf } from '../large/segments.ts';
import { mayReadSegment } from '../large/writer.ts';
import type { ObjectContext } from '../objects.ts';
import { existingRecord, ownContentOf } from '../own-content.ts';
import { readPages } from '../pacing.ts';
import { ObjectError } from '../types.ts';
import { findFirst, scanVersions, versionsOfName } from '../version-scans.ts';
import { gainsBucketReader } from './bucket-exposure.ts';
import { versionContext } from './selection.ts';

/**
 * `current`: the manifest can become current. `replaced`: its segments have other content now, so only a copy of its
 * content restores it. `exposed`: an ACL or a policy would give a segment a new reader. `missing` is `BUCKET/NAME` of
 * a segment, or the prefix of a dynamic manifest without any.
 */
export type SegmentState = 'current' | 'replaced' | 'exposed' | { readonly missing: string };

type Prefix = NonNullable<ReturnType<typeof parseDynamicManifest>>;

/** Returns an old manifest's own segments from the trash. Segments in other buckets are files of their own. */
export async function restoreSegments(manifest: ObjectContext, mayExpose = false): Promise<SegmentState> {
  const dynamic = parseDynamicManifest(existingRecord(manifest).headers[MANIFEST_HEADER] ?? '');
  const segments = await (dynamic === null ? surveyStatic(manifest) : surveyDynamic(manifest, dynamic));
  if (!Array.isArray(segments)) return segments;
  const bucket = { account: manifest.resource.account, container: segmentBucketOf(manifest.resource.container) };
  for (const row of segments) {
    const newest = await findFirst(
      versionsOfName(manifest.core, { ...bucket, name: row.name }),
      (each) => !each.isMarker,
    );
    if (newest?.isLatest !== false || numberOf(newest) !== numberOf(row)) return 'replaced';
  }
  for (const row of segments) {
    const segment = await inspectOther(manifest, { ...bucket, name: row.name });
    const state = await undeleteSegment(segment, row, mayExpose);
    if (state !== 'current') return state;
  }
  return 'current';
}

async function undeleteSegment(segment: ObjectContext, row: ListedVersion, mayExpose: boolean): Promise<SegmentState> {
  const { index } = segment.core;
  const { name, ...bucket } = segment.resource;
  const failure = { missing: `${bucket.container}/${name}` };
  if (!allowsEffect(segment, 'write') || !allowsEffect(segment, 'destroy-version')) return failure;
  const { rows } = await index.restorableVersions({ ...bucket, prefix: `${name}\0`, cursor: '' });
  const wanted = rows.filter((each) => 'name' in each).filter(({ version }) => version === numberOf(row));
  for (const each of mayExpose ? [] : wanted)
    if (await gainsBucketReader(await versionContext(segment, each), each, name)) return 'exposed';
  const targets = wanted.map(({ version, markers, insertions }) => ({ name, version, markers, insertions }));
  await index.undelete({ ...bucket, targets, mayExpose, access: { keepsAccess: true } });
  // The restore of another manifest may have returned it meanwhile.
  return numberOf((await index.look(segment.resource)).object ?? {}) === numberOf(row) ? 'current' : failure;
}

/** Like `surveyDynamic`. */
async function surveyStatic(manifest: ObjectContext): Promise<ListedVersion[] | SegmentState> {
  const { core, resource } = manifest;
  const old = new Map<string, ListedVersion>();
  for await (const entry of entriesOf(manifest, ownContentOf(core, resource.name, existingRecord(manifest)))) {
    if ('data' in entry) continue;
    const key = { account: resource.account, ...parseSegmentPath(entry.name)! };
    const segment = await inspectOther(manifest, key);
    if (!(await mayReadSegment(segment))) throw new ObjectError('manifest-reach');
    const { object } = segment.found;
    if (isVirtual(core, key) || (object?.slo ?? object)?.etag === entry.hash) continue;
    const row = key.container === segmentBucketOf(resource.container) ? await findSegment(core, key, entry.hash) : null;
    if (row === null) return { missing: `${key.container}/${key.name}` };
    old.set(key.name, row);
  }
  return [...old.values()];
}

/** Returns the own segments that are old versions, or else the final state. */
async function surveyDynamic(manifest: ObjectContext, dynamic: Prefix): Promise<ListedVersion[] | SegmentState> {
  const { core, resource } = manifest;
  const { container, prefix } = dynamic;
  const record = existingRecord(manifest);
  await enforcePrefixReach(manifest, container, prefix);
  const time = core.virtual.has(container) ? null : await timeOfManifest(manifest, record);
  if (time === null) return 'current';
  if (container !== segmentBucketOf(resource.container)) {
    const name = await missingSegment(manifest, dynamic, time.end.modifiedAtMs - DELETION_MS);
    return name === null ? 'current' : { missing: `${container}/${name}` };
  }
  const bucket = { account: resource.account, container };
  const rows = await collect(pastSegments(core, bucket, { prefix }, time));
  if (rows.length === 0 && !record.headers[NO_SEGMENTS_HEADER]) return { missing: `${container}/${prefix}` };
  const names = new Set(rows.map(({ name }) => name));
  const isAdded = (row: ListedVersion) => row.isLatest && !row.isMarker && !names.has(row.name);
  if (await findFirst(scanVersions(core, bucket, { prefix }), isAdded)) return 'replaced';
  return rows.filter(({ isLatest }) => !isLatest);
}

/** A dynamic manifest does not list its segments, so only the trash shows that one is missing. */
async function missingSegment(manifest: ObjectContext, { container, prefix }: Prefix, sinceMs: number) {
  const { core, resource } = manifest;
  const { account } = resource;
  const query = { prefix, limit: 1, marker: '', delimiter: '', endMarker: '', reverse: false };
  if (objectsIn(await core.index.objects({ account, container, query })).length === 0) return prefix;
  const range = { account, container, prefix, cursor: '' };
  const isManifestItself = (name: string) => container === resource.container && name === resource.name;
  let found: string | null = null;
  await readPages(manifest, async () => {
    const { rows, next } = await core.index.restorableVersions(range);
    const deleted = rows.filter((row) => 'name' in row);
    found = deleted.find(({ name, replacedAtMs }) => replacedAtMs >= sinceMs && !isManifestItself(name))?.name ?? null;
    range.cursor = next ?? '';
    return found === null && next !== null;
  });
  return found;
}
