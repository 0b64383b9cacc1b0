/** Turns a manifest into the object that its segments form. A manifest alone grants no access to them. */

import { classField } from '../../core/classes.ts';
import { type Conditions, exactTime } from '../../core/conditions.ts';
import type { ObjectKey } from '../../core/keys.ts';
import { type ByteRange, isManifest } from '../../core/manifests.ts';
import type { ObjectRecord } from '../../core/records.ts';
import { hasUserRights } from '../../core/writers.ts';
import type { StoredObject } from '../../data/stored-object.ts';
import { NOT_LOOKED_UP, type ObjectCore, type RequestContext } from '../context.ts';
import { ownContentOf } from '../own-content.ts';
import { ObjectError } from '../types.ts';
import { openDynamic } from './dynamic.ts';
import { timeOfManifest } from './past-segments.ts';
import { SegmentError, SegmentWalk } from './segments.ts';
import { findWriter } from './writer.ts';

/** `record` must be a manifest. Its segments are read with the rights of the principal of `reader`. */
export async function openLargeObject(reader: RequestContext<ObjectKey>, record: ObjectRecord): Promise<StoredObject> {
  const { name } = reader.resource;
  const { slo, contentType, modifiedAtMs } = record;
  const manifest = ownContentOf(reader.core, name, record);
  const time = await timeOfManifest(reader, record);
  const walk = (wanted: ByteRange) => new SegmentWalk(reader, record, time !== null).inManifest(manifest, wanted);
  const { size, etag, segments } =
    slo === undefined ? await openDynamic(reader, record, time) : { ...slo, segments: walk };
  return {
    name,
    bytes: size,
    etag,
    contentType,
    modifiedAtMs,
    hasMd5: false,
    ...classField(record.class),
    metadata: record,
    large: {
      kind: slo === undefined ? 'dynamic' : 'static',
      manifest,
      segments: (wanted = { start: 0, end: size }) => segments(wanted),
    },
    async *read(start, end) {
      for await (const segment of segments({ start, end })) yield* segment.object.read(segment.start, segment.end);
    },
  };
}

/**
 * Like `openLargeObject`, for clones and public links, which have no reader with rights of its own. Segments are read
 * with the current rights of the user who wrote the manifest. The caller must have authorized the use of the manifest.
 */
export async function openLargeObjectAsWriter(
  core: ObjectCore,
  key: ObjectKey,
  record: ObjectRecord,
  { conditionValues, segmentBuckets }: Pick<RequestContext, 'conditionValues' | 'segmentBuckets'> = {},
) {
  if (!hasUserRights(record)) {
    const hint = 'with an unrestricted key, copy the manifest onto itself with ?multipart-manifest=get';
    throw new SegmentError(key, 'is a dynamic manifest that a restricted key has written', hint);
  }
  const identity = await findWriter(core, record);
  if (identity === null) throw new SegmentError(key, 'is a manifest whose writer no longer exists');
  const reader: RequestContext<ObjectKey> = {
    core,
    credentials: { token: undefined, isSignedWith: null, referer: undefined },
    principal: { identity, temporaryUrl: null, referer: undefined },
    action: 'read',
    conditionValues,
    segmentBuckets,
    ...(conditionValues === undefined && { hasNoClient: true }),
    resource: key,
    found: NOT_LOOKED_UP,
    wallMs: core.clock.wallMs(),
    openedMs: core.clock.nowMs(),
  };
  return openLargeObject(reader, record).catch((error: unknown) => {
    if (!(error instanceof ObjectError)) throw error;
    throw new SegmentError(key, 'has its segments in a container that is missing, or that its writer must not list');
  });
}

/**
 * The index owner cannot compute the ETag of a dynamic large object. Returns the conditions of a write in terms of the
 * manifest: if `match` has the ETag of the segments, the manifest must still be the one that the request has found.
 */
export async function conditionsOnRecord(context: RequestContext<ObjectKey>, conditions: Conditions) {
  const { match, noneMatch, unmodifiedSinceMs = Number.POSITIVE_INFINITY } = conditions;
  const record = context.found.object;
  if (record === null || !isManifest(record) || record.slo !== undefined) return conditions;
  if (noneMatch?.includes('*') === false && noneMatch.includes((await openLargeObject(context, record)).etag))
    throw new ObjectError('unmet');
  if (match === undefined || match.includes('*') || match.includes(record.etag)) return conditions;
  const { etag } = await openLargeObject(context, record);
  if (!match.includes(etag)) return conditions;
  const since = Math.min(unmodifiedSinceMs, exactTime(record.modifiedAtMs));
  return { ...conditions, match: [record.etag], unmodifiedSinceMs: since };
}
