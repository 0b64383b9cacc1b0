/** Creates and deletes static large objects. */

import { forEachBounded } from '../../../base/index.ts';
import type { Committed } from '../../calls.ts';
import type { Classified } from '../../core/classes.ts';
import { type Conditions, evaluateConditions } from '../../core/conditions.ts';
import type { Metadata } from '../../core/copies.ts';
import type { ObjectKey } from '../../core/keys.ts';
import {
  type ByteRange,
  encodeManifest,
  isManifest,
  type ManifestEntry,
  type ObjectEntry,
  parseSegmentPath,
  rangeOf,
  totalsOf,
} from '../../core/manifests.ts';
import type { StoredObject } from '../../data/stored-object.ts';
import { openOther, type RequestContext } from '../context.ts';
import { enforceEffect } from '../effects.ts';
import { checkManifestWriter, deleteObject, MAX_OBJECT_BYTES, putObject } from '../objects.ts';
import { getOwnContent } from '../own-content.ts';
import { takeTurn } from '../pacing.ts';
import { ObjectError, type ObjectErrorReason } from '../types.ts';
import { StaticReach } from './reach.ts';
import { ReusedSegments } from './reused-segments.ts';
import { entriesOf } from './segments.ts';

const PARALLEL_REQUESTS = 16;
/** The most objects that one request deletes with a manifest. */
const MAX_DELETED_SEGMENTS = 10_000;

type SegmentPath = Omit<ObjectKey, 'account'>;

/** A segment as the client describes it. An absent ETag or size matches any. */
export interface RequestedSegment extends SegmentPath {
  readonly etag?: string;
  readonly bytes?: number;
  /** Returns the range to use of a segment with this size, or null if there is none. */
  readonly range?: (bytes: number) => ByteRange | null;
}

export type RequestedEntry = RequestedSegment | { readonly data: string };

export type SegmentMismatch = 'etag' | 'size' | 'range' | 'empty' | 'dynamic' | 'itself';

export interface SegmentProblem extends SegmentPath {
  readonly reason: ObjectErrorReason | SegmentMismatch;
}

/** A static manifest was not stored, because its segments are not as it describes them. */
export class InvalidSegments extends Error {
  readonly problems: readonly SegmentProblem[];

  constructor(problems: readonly SegmentProblem[]) {
    super('the manifest does not match its segments');
    this.problems = problems;
  }
}

export interface ManifestUpload extends Metadata, Classified {
  readonly entries: readonly RequestedEntry[];
  /** The ETag that the client expects for the large object. */
  readonly etag: string | undefined;
  readonly conditions: Conditions;
}

/** The writer must be allowed to read every segment, at any depth. The result has the ETag of the large object. */
export async function putStaticManifest(
  context: RequestContext<ObjectKey>,
  { entries: requested, etag, ...fields }: ManifestUpload,
): Promise<Committed> {
  checkManifestWriter(context);
  enforceEffect(context, 'write');
  const entries: ManifestEntry[] = [];
  const problems: SegmentProblem[][] = [];
  await forEachBounded(requested.entries(), PARALLEL_REQUESTS, async ([place, segment]) => {
    const result = 'data' in segment ? segment : await entryFor(context, segment, place === requested.length - 1);
    if (Array.isArray(result)) problems[place] = result;
    else entries[place] = result;
  });
  if (problems.length > 0) throw new InvalidSegments(problems.flat());
  const nested = new StaticReach(context);
  for (const entry of entries) if ('sub_slo' in entry) await nested.enforce(parseSegmentPath(entry.name)!);
  await takeTurn(context);
  const slo = totalsOf(entries);
  if (etag !== undefined && etag !== slo.etag) throw new ObjectError('md5-mismatch');
  if (slo.size > MAX_OBJECT_BYTES) throw new ObjectError('too-large');
  await takeTurn(context);
  const content = encodeManifest(entries);
  await takeTurn(context);
  const body = (async function* () {
    yield content;
  })();
  const committed = await putObject(context, { ...fields, slo, body, length: content.byteLength, md5: undefined });
  return { ...committed, etag: slo.etag };
}

async function entryFor(
  context: RequestContext<ObjectKey>,
  { container, name, ...expected }: RequestedSegment,
  isLast: boolean,
): Promise<ObjectEntry | SegmentProblem[]> {
  const { resource } = context;
  if (container === resource.container && name === resource.name) return [{ container, name, reason: 'itself' }];
  const object = await lookUpSegment(context, { container, name });
  if (typeof object === 'string') return [{ container, name, reason: object }];
  const slo = object.record?.slo;
  const { size: bytes, etag } = slo ?? { size: object.bytes, etag: object.etag };
  const range = expected.range === undefined ? { start: 0, end: bytes } : expected.range(bytes);
  const mismatches: Record<Exclude<SegmentMismatch, 'itself'>, boolean> = {
    dynamic: slo === undefined && object.record !== undefined && isManifest(object.record),
    range: range === null,
    empty: bytes === 0 && !isLast,
    size: (expected.bytes ?? bytes) !== bytes,
    etag: (expected.etag ?? etag) !== etag,
  };
  const reasons = (Object.keys(mismatches) as (keyof typeof mismatches)[]).filter((reason) => mismatches[reason]);
  if (range === null || reasons.length > 0) return reasons.map((reason) => ({ container, name, reason }));
  return {
    name: `/${container}/${name}`,
    bytes,
    hash: etag,
    content_type: object.contentType,
    last_modified: `${new Date(object.modifiedAtMs).toISOString().slice(0, 19)}.000000`,
    ...(range.end - range.start < bytes && { range: `${range.start}-${range.end - 1}` }),
    ...(slo !== undefined && { sub_slo: true }),
  };
}

function lookUpSegment(context: RequestContext, path: SegmentPath): Promise<StoredObject | ObjectErrorReason> {
  return openOther(context, 'read', { account: context.resource.account, ...path })
    .then(getOwnContent)
    .catch(reasonOf);
}

function reasonOf(error: unknown): ObjectErrorReason {
  if (error instanceof ObjectError) return error.reason;
  throw error;
}

const isMissing = (reason: ObjectErrorReason) => reason === 'no-object' || reason === 'no-container';

/** Returns the entries of a stored manifest in the form in which a client would send them. */
export async function requestedEntriesOf(context: RequestContext, manifest: StoredObject): Promise<RequestedEntry[]> {
  const entries: RequestedEntry[] = [];
  for await (const entry of entriesOf(context, manifest)) {
    if ('data' in entry) entries.push(entry);
    else {
      const range = entry.range !== undefined && { range: () => rangeOf(entry) };
      entries.push({ ...parseSegmentPath(entry.name)!, etag: entry.hash, bytes: entry.bytes, ...range });
    }
  }
  return entries;
}

export interface Deletions {
  deleted: number;
  missing: number;
  readonly problems: SegmentProblem[];
}

/**
 * Deletes the segments of a static large object, those of nested manifests too, and then the manifest. A manifest stays
 * if a segment could not be deleted, so that the request can be repeated.
 */
export async function deleteWithSegments(
  context: RequestContext<ObjectKey>,
  conditions: Conditions,
  deleteVersion?: () => Promise<unknown>,
) {
  enforceEffect(context, 'delete');
  if (context.principal.temporaryUrl !== null) throw new ObjectError('manifest-by-url');
  const manifest = await getOwnContent(context);
  if (evaluateConditions(conditions, manifest.record!) !== 'met') throw new ObjectError('unmet');
  const outcome: Deletions = { deleted: 0, missing: 0, problems: [] };
  const remove = async (path: SegmentPath, deletion: Promise<unknown>) => {
    const reason = await deletion.then(() => null, reasonOf);
    if (reason === null) {
      outcome.deleted++;
      context.trace?.deleted?.add({ ...context.resource, ...path });
    } else if (isMissing(reason)) outcome.missing++;
    else outcome.problems.push({ container: path.container, name: path.name, reason });
  };
  const { account } = context.resource;
  const levels = await collectLevels(context, manifest, outcome.problems);
  const reused = new ReusedSegments(context, context.resource);
  for (const level of levels.reverse()) {
    if (outcome.problems.length > 0) return outcome;
    await forEachBounded(level, PARALLEL_REQUESTS, async (path) => {
      if (await reused.isNeeded(path)) return;
      const opened = openOther(context, 'write', { account, ...path }, 's3:DeleteObject');
      return remove(
        path,
        opened.then((segment) => deleteObject(segment, {})),
      );
    });
  }
  // A manifest that has replaced this one meanwhile must stay.
  if (outcome.problems.length === 0)
    await remove(context.resource, deleteVersion?.() ?? deleteObject(context, { match: [manifest.etag] }));
  return outcome;
}

/** Returns the distinct segments below a manifest, by their depth. Nested manifests that are denied become problems. */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
async function collectLevels(context: RequestContext<ObjectKey>, top: StoredObject, problems: SegmentProblem[]) {
  const levels: SegmentPath[][] = [];
  const seen = new Set([`/${context.resource.container}/${context.resource.name}`]);
  for (let manifests = [top]; manifests.length > 0; ) {
    const [level, nested]: [SegmentPath[], StoredObject[]] = [[], []];
    for (const manifest of manifests) {
      for await (const entry of entriesOf(context, manifest)) {
        if ('data' in entry || seen.has(entry.name)) continue;
        if (seen.size > MAX_DELETED_SEGMENTS) throw new ObjectError('too-many-segments');
        seen.add(entry.name);
        const path = parseSegmentPath(entry.name)!;
        level.push(path);
        const object = entry.sub_slo ? await lookUpSegment(context, path) : null;
        if (typeof object !== 'string') nested.push(...(object?.record?.slo ? [object] : []));
        else if (!isMissing(object)) problems.push({ ...path, reason: object });
      }
    }
    levels.push(level);
    manifests = nested;
  }
  return levels;
}
