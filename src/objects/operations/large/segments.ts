/** Finds the segments of a byte range in a static manifest. Each is authorized and compared with its entry first. */
import { ArchipelagoError } from '../../../base/index.ts';
import type { ObjectKey } from '../../core/keys.ts';
import {
  type ByteRange,
  decodeManifest,
  MANIFEST_LIMITS,
  type ManifestEntry,
  parseSegmentPath,
  rangeOf,
} from '../../core/manifests.ts';
import type { ObjectRecord } from '../../core/records.ts';
import { numberOf } from '../../core/versions.ts';
import type { Segment, StoredObject } from '../../data/stored-object.ts';
import { enforce, inspectOther, openOther, type RequestContext } from '../context.ts';
import { getOwnContent, objectWith } from '../own-content.ts';
import { type ChargedRequest, payerOf, takeTurn } from '../pacing.ts';
import { ObjectError } from '../types.ts';
import { findSegment } from './past-segments.ts';
import { withSegmentRights } from './recipients.ts';
import { mayReadSegment, writerToAuthorize } from './writer.ts';

const ENTRIES_PER_TURN = 256;

/** The content of a large object cannot be read as its manifest describes it. */
export class SegmentError extends ArchipelagoError {
  constructor(
    { container, name }: Omit<ObjectKey, 'account'>,
    problem: string,
    hint = 'upload the large object again',
  ) {
    super('conflict', `${container}/${name} ${problem}`, { hint });
  }
}

/** Must precede each lookup of a segment or a nested manifest, so that no error describes a forbidden bucket. */
export function enforceSegmentBucket({ resource, segmentBuckets }: RequestContext<ObjectKey>, bucket: string): void {
  if (segmentBuckets === undefined || segmentBuckets.includes(bucket)) return;
  const { account, container, name } = resource;
  throw new ArchipelagoError(
    'forbidden',
    `/${account}/${container}/${name} has segments in the bucket /${account}/${bucket}, which the token must not use`,
    { hint: 'ask an admin for a token that lists both buckets' },
  );
}

/** A segment as a manifest or a listing describes it. */
export interface ExpectedSegment extends Omit<ObjectKey, 'account'> {
  readonly bytes: number;
  readonly etag: string;
  readonly isStatic: boolean;
}

/** Returns the part of `wanted` that lies within `length` bytes from `offset`, relative to them. Null if none does. */
export function overlap(wanted: ByteRange, offset: number, length: number): ByteRange | null {
  const [start, end] = [Math.max(0, wanted.start - offset), Math.min(length, wanted.end - offset)];
  return start < end ? { start, end } : null;
}

/** The caller must have reserved the memory. */
export async function readEntries(
  manifest: Pick<StoredObject, 'bytes' | 'etag' | 'read'>,
  request?: ChargedRequest,
): Promise<ManifestEntry[]> {
  const content = Buffer.alloc(manifest.bytes);
  let filled = 0;
  for await (const chunk of manifest.read(0, manifest.bytes)) {
    content.set(chunk, filled);
    filled += chunk.byteLength;
  }
  if (request !== undefined) await takeTurn(request);
  return decodeManifest(content, manifest.etag);
}

/** Yields the entries of a static manifest, which stays in memory until the iteration ends. */
export async function* entriesOf({ core, resource }: RequestContext, manifest: StoredObject) {
  const release = core.data.manifests.reserve(payerOf({ core, resource }), manifest.bytes);
  try {
    for (const [place, entry] of (await readEntries(manifest, { core, resource })).entries()) {
      if (place > 0 && place % ENTRIES_PER_TURN === 0) await takeTurn({ core, resource });
      yield entry;
    }
  } finally {
    release();
  }
}

/** One pass over the segments of the large object that `reader` has opened, with the rights of its principal. */
export class SegmentWalk {
  private readonly reader: RequestContext<ObjectKey>;
  private readonly manifest: ObjectRecord;
  private readonly isOld: boolean;
  private visited = 0;

  /** If the manifest is an old version, its segments may be old versions too. */
  constructor(reader: RequestContext<ObjectKey>, manifest: ObjectRecord, isOld: boolean) {
    this.reader = reader;
    this.manifest = manifest;
    this.isOld = isOld;
  }

  async *inManifest(
    manifest: StoredObject,
    wanted: ByteRange,
    depth = 1,
    writer: RequestContext | null = null,
  ): AsyncGenerator<Segment> {
    if (depth > MANIFEST_LIMITS.depth)
      throw new SegmentError(this.reader.resource, `has more than ${MANIFEST_LIMITS.depth} levels of manifests`);
    let offset = 0;
    for await (const entry of entriesOf(this.reader, manifest)) {
      if (offset >= wanted.end) return;
      const used = rangeOf(entry);
      const part = overlap(wanted, offset, used.end - used.start);
      offset += used.end - used.start;
      if (part === null) continue;
      const range = { start: used.start + part.start, end: used.start + part.end };
      if ('data' in entry) {
        this.count();
        // Inline data needs no index call, which would end the turn.
        await takeTurn(this.reader);
        const { contentType, modifiedAtMs } = manifest;
        const object = objectWith(Buffer.from(entry.data, 'base64'), { name: '', contentType, modifiedAtMs });
        yield { key: null, object, ...range };
      } else {
        const { name, bytes, hash: etag, sub_slo: isStatic = false } = entry;
        yield* this.inSegment({ ...parseSegmentPath(name)!, bytes, etag, isStatic }, range, depth, writer);
      }
    }
  }

  /** `depth` is the number of static manifests above the segment. `writer` must be allowed to read it too. */
  async *inSegment(
    expected: ExpectedSegment,
    range: ByteRange,
    depth: number,
    writer: RequestContext | null = null,
  ): AsyncGenerator<Segment> {
    this.count();
    enforceSegmentBucket(this.reader, expected.container);
    const key = { account: this.reader.resource.account, container: expected.container, name: expected.name };
    const object = await withSegmentRights(this.reader, this.manifest, key.container, (reader) =>
      openOther(reader, 'read', key),
    )
      .then((segment) => (this.isOld ? withVersion(segment, expected.etag) : segment))
      .then(getOwnContent)
      .catch((error: unknown) => {
        if (!(error instanceof ObjectError)) throw error;
        const isMissing = error.reason === 'no-object' || error.reason === 'no-container';
        throw new SegmentError(key, `is a segment that ${isMissing ? 'is missing' : 'must not be read'}`);
      });
    if (writer !== null && !(await mayReadSegment(await inspectOther(writer, key))))
      throw new SegmentError(
        key,
        `is a segment that the writer of ${this.reader.resource.name} must not read`,
        'to become the writer, copy the manifest onto itself with ?multipart-manifest=get',
      );
    const slo = object.record?.slo;
    const { size, etag } = slo ?? { size: object.bytes, etag: object.etag };
    if (size !== expected.bytes || etag !== expected.etag || (slo !== undefined) !== expected.isStatic)
      throw new SegmentError(key, 'is a segment that has changed');
    if (slo === undefined) return yield { key, object, ...range };
    const isBelowPrefix = depth === 0;
    const nestedWriter = isBelowPrefix ? await writerToAuthorize(this.reader, this.manifest, object.record!) : writer;
    yield* this.inManifest(object, range, depth + 1, nestedWriter);
  }

  private count(): void {
    if (++this.visited > MANIFEST_LIMITS.totalSegments) throw tooManySegments(this.reader.resource);
  }
}

/** Replaces the segment's current object by the old version with this ETag, if only that has it. */
async function withVersion(segment: RequestContext<ObjectKey>, etag: string): Promise<RequestContext<ObjectKey>> {
  const { core, resource, found } = segment;
  if (found.container?.versioning === undefined || (found.object?.slo ?? found.object)?.etag === etag) return segment;
  const row = await findSegment(core, resource, etag);
  const object = row && (await core.index.findVersion({ ...resource, version: numberOf(row) }));
  if (object === null) return segment;
  const old = { ...segment, found: { ...found, object } };
  enforce(old, 'administer', 's3:GetObjectVersion');
  return old;
}

export const tooManySegments = (key: ObjectKey): SegmentError =>
  new SegmentError(key, `has more than ${MANIFEST_LIMITS.totalSegments} segments`);
