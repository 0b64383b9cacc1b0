/**
 * Changes the metadata of an object. The metadata is part of the version, and a manifest header even replaces its
 * content. A client that may not destroy a version therefore adds a new one.
 */

import { ArchipelagoError } from '../../base/index.ts';
import type { Committed, Refused } from '../calls.ts';
import { classField, classOf } from '../core/classes.ts';
import { type Conditions, evaluateConditions, exactTime } from '../core/conditions.ts';
import { type MetadataChange, mergeMetadata, metadataOfCopy } from '../core/copies.ts';
import { headersProblem } from '../core/headers.ts';
import { isLocked } from '../core/locks.ts';
import { isManifest, MANIFEST_HEADER, NO_SEGMENTS_HEADER } from '../core/manifests.ts';
import { isKept } from '../core/versions.ts';
import { requireClass } from './classes.ts';
import { openOther } from './context.ts';
import { allowsEffect, enforceEffect, enforceWrite, mayWritePublic } from './effects.ts';
import { manifestHeaders } from './large/dynamic.ts';
import { enforceRenewal } from './large/reach.ts';
import { commitWritten, type ObjectContext, prepareWrite, targetOf, writerOf } from './objects.ts';
import { existingRecord } from './own-content.ts';
import { pacedChunks } from './pacing.ts';
import { ObjectError, unlessRefused } from './types.ts';

/** For an object that other clients keep replacing. */
const MAX_ATTEMPTS = 5;

interface Update extends Pick<MetadataChange, 'headers' | 'contentType' | 'deleteAt'> {
  readonly conditions: Conditions;
  readonly isMerge?: true;
}

/** Replaces the object's metadata, or merges into it. `describe` is called only if the object exists. */
export async function updateObject(opened: ObjectContext, describe: () => Update): Promise<Committed> {
  enforceEffect(opened, 'write');
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const context = attempt === 0 ? opened : await openOther(opened, 'write', opened.resource);
    const result = await update(context, describe);
    if (!('refused' in result) || result.refused !== 'stale-source') return unlessRefused(result);
  }
  throw new ObjectError('stale-source');
}

async function update(context: ObjectContext, describe: () => Update): Promise<Refused | Committed> {
  const { core, resource, found } = context;
  const record = existingRecord(context);
  const { slo, attributes: { tags, isPublic } = {} } = record;
  const requested = describe();
  const { headers } = mergeMetadata({ ...requested, isFresh: !requested.isMerge }, record);
  const keepsContent = headers[MANIFEST_HEADER] === record.headers[MANIFEST_HEADER];
  const mark = keepsContent
    ? record.headers[NO_SEGMENTS_HEADER] && { [NO_SEGMENTS_HEADER]: 'true' }
    : { [NO_SEGMENTS_HEADER]: '', ...(await manifestHeaders(context, headers)) };
  const described: Update = { ...requested, headers: { ...requested.headers, ...mark } };
  // Other content inherits the tags and the ACL, which an upload would have to set.
  const attributes = keepsContent ? {} : { ...(tags && { tags }), ...(isPublic && { isPublic }) };
  enforceWrite(context, { ...described, attributes });
  const conditions = await prepareWrite(context, { ...described, ...(slo && { slo }) }, keepsContent);
  if (keepsContent) await enforceRenewal(context, record);
  if (headersProblem(described.headers) !== null) throw new ObjectError('too-many-headers');
  if (isKept(record, found.container) && !allowsEffect(context, 'destroy-version'))
    return addVersion(context, { ...described, conditions }, keepsContent);
  const { writer } = writerOf(context);
  const manifestWriter = described.headers[MANIFEST_HEADER] && writer && { writer };
  return core.index.changeObject({ ...resource, ...described, conditions, ...manifestWriter });
}

/** The new version has the content, the class and the tags of the current one. */
async function addVersion(
  context: ObjectContext,
  { conditions, isMerge, ...described }: Update,
  keepsContent: boolean,
): Promise<Refused | Committed> {
  const { core, resource } = context;
  const { data, index } = core;
  const record = existingRecord(context);
  const { etag, modifiedAtMs, size, slo, snapshot, upload } = record;
  if (evaluateConditions(conditions, record) !== 'met') return { refused: 'unmet' };
  if (isLocked(record.attributes, context.wallMs)) return { refused: 'locked' };
  // During a suspension the new version would replace an old `null` version, which the client does not intend.
  const isSuspended = context.found.container?.versioning === 'suspended';
  if (isSuspended && (await index.findVersion({ ...resource, version: 'null' })) !== null)
    enforceEffect(context, 'destroy-version');
  const isPublic = record.attributes?.isPublic && mayWritePublic(context);
  const change = { ...described, isFresh: !isMerge, ...(isPublic && { attributes: { isPublic } }) };
  if (snapshot === null && !isManifest(record)) {
    // Unless the rights depend on the version that was found, concurrent changes need no further attempt.
    const pinned = (isPublic || !keepsContent) && { fromUpload: upload };
    const copy = { ...resource, ...change, ...pinned, from: resource, fromConditions: conditions, conditions: {} };
    return data
      .copy<Committed>((ids) => index.copy({ ...copy, ...ids, ...writerOf(context) }))
      .catch((error: unknown): Refused => {
        if (error instanceof ArchipelagoError && error.code === 'conflict') return { refused: 'stale-source' };
        throw error;
      });
  }
  // Links and clones must keep the rights of the user who chose the segments.
  const { writer: client, needsShare: _, ...policy } = writerOf(context);
  const writer = keepsContent ? record.writer : client;
  const commit = {
    ...resource,
    ...metadataOfCopy(change, record),
    ...classField(record.class),
    ...policy,
    ...(writer && { writer }),
    conditions: { match: [etag], unmodifiedSinceMs: exactTime(modifiedAtMs) },
  };
  if (headersProblem(commit.headers) !== null) return { refused: 'too-many-headers' };
  if (snapshot === null) await requireClass(context, record);
  const result = await (snapshot === null
    ? data.write<Committed>(
        pacedChunks(context, data.read(record, 0, size)),
        size,
        async (written) => {
          const version = { ...commit, ...written, ...(slo && { slo }) };
          if (!keepsContent) return commitWritten(context, version);
          await enforceRenewal(context, record);
          return index.commit(version);
        },
        targetOf(context, classOf(record)),
      )
    : data.copy<Committed>((ids) => index.copySnapshot({ ...commit, ...ids, snapshotId: snapshot.id })));
  return 'refused' in result && result.refused === 'unmet' ? { refused: 'stale-source' } : result;
}
