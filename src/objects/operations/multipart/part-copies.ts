/** Copies a range of an object into a part. The part shares the blocks of whole pieces in the class of its upload. */

import { createHash } from 'node:crypto';
import type { PieceCalls, Refused } from '../../calls.ts';
import { isSameClass } from '../../core/classes.ts';
import { type Conditions, evaluateConditions } from '../../core/conditions.ts';
import { type ObjectKey, objectKey } from '../../core/keys.ts';
import type { ByteRange } from '../../core/manifests.ts';
import { hasPieces, holderOf, type NewPiece } from '../../core/pieces.ts';
import type { ObjectRecord } from '../../core/records.ts';
import { numberOf, type VersionId } from '../../core/versions.ts';
import type { StoredObject } from '../../data/stored-object.ts';
import type { PartCommit } from '../../multipart/calls.ts';
import { versionKey } from '../../version-codec.ts';
import { protectSource } from '../arrivals.ts';
import { confirmAuthorized, openOther } from '../context.ts';
import { getObject, targetOf } from '../objects.ts';
import { pacedChunks } from '../pacing.ts';
import { ObjectError, unlessRefused } from '../types.ts';
import { openVersion } from '../versions.ts';
import { checkPart, type OpenUpload, putPart, type StoredPart } from './uploads.ts';

/** Smaller pieces are written again, or the object would be read in as many small pieces for its whole life. */
const MIN_AVERAGE_BYTES = 1 << 20;

export interface PartCopy {
  readonly number: number;
  readonly from: ObjectKey;
  readonly version: VersionId | undefined;
  /** The conditions on the source. */
  readonly conditions: Conditions;
  /** The default is the whole source. */
  readonly range: ByteRange | undefined;
  /** Absent if the upload has no checksums. */
  readonly createChecksum?: () => { update(bytes: Uint8Array): void; digest(): ObjectRecord['checksum'] };
}

/** A range of a record, with the key of the index entry that has the record. */
interface CopiedRange extends ByteRange {
  readonly record: ObjectRecord | undefined;
  readonly key: Uint8Array | null;
}

export async function copyPart(upload: OpenUpload, copy: PartCopy): Promise<StoredPart & { source: StoredObject }> {
  const { number, from, version, conditions } = copy;
  const { trace, resource: to } = upload.context;
  if (trace) trace.copy = { from: { ...from, version }, to };
  const opened = await openOther(
    upload.context,
    'read',
    from,
    version === undefined ? undefined : 's3:GetObjectVersion',
  );
  const selected = version === undefined ? opened : await openVersion(opened, version);
  const source = await getObject(selected);
  const range = copy.range ?? { start: 0, end: source.bytes };
  if (evaluateConditions(conditions, source) !== 'met') throw new ObjectError('unmet');
  if (range.end > source.bytes) throw new ObjectError('bad-range');
  const length = range.end - range.start;
  await checkPart(upload, number, length);
  const record = selected.found.object;
  const isOld = record !== null && record.upload !== opened.found.object?.upload;
  const ranges = rangesOf(source, isOld ? versionKey(from, numberOf(record)) : objectKey(from), range);
  const whole = await wholePieces(upload.context.core.index, ranges, length);
  const pieces = whole?.every((piece) => piece.block === null || isSameClass(piece, upload.settings)) ? whole : null;
  const origin = await protectSource(selected, upload.context, { isOld, object: upload.settings.metadata });
  const described = async () => ({ ...(await digestsOf(upload, copy, source, range)), ...origin });
  const shared = pieces && (await sharePart(upload, number, await described(), pieces));
  // If the source has been replaced meanwhile, its tombstone still has the data.
  if (shared !== null && !('refused' in shared && shared.refused === 'stale-source'))
    return { ...unlessRefused<StoredPart>(shared), source };
  const checksum = copy.createChecksum?.();
  async function* body() {
    for await (const chunk of pacedChunks(upload.context, source.read(range.start, range.end))) {
      checksum?.update(chunk);
      yield chunk;
    }
  }
  const part = { number, body: body(), length, md5: undefined, checksum: () => checksum?.digest(), ...origin };
  return { ...(await putPart(upload, part)), source };
}

async function* rangesOf({ record, large }: StoredObject, key: Uint8Array, range: ByteRange) {
  if (large === undefined) yield { record, key, ...range } satisfies CopiedRange;
  else
    for await (const { key, object, start, end } of large.segments(range))
      yield { record: object.record, key: key && objectKey(key), start, end } satisfies CopiedRange;
}

/** Returns null unless the ranges consist of whole pieces that are worth sharing. */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
async function wholePieces(index: Pick<PieceCalls, 'pieces'>, ranges: AsyncIterable<CopiedRange>, bytes: number) {
  const found: NewPiece[] = [];
  for await (const { record, key, start, end } of ranges) {
    if (record === undefined || key === null || !hasPieces(record)) return null;
    for (let offset = start; offset < end; ) {
      const { list, pieces = [] } = record;
      const page =
        list === undefined ? { start: 0, pieces, holder: holderOf(key) } : await index.pieces({ list, offset });
      let at = page.start;
      for (const { part: _part, ...piece } of page.pieces) {
        at += piece.length;
        if (at <= offset || offset === end) continue;
        if (at - piece.length !== offset || at > end || (found.length - 1) * MIN_AVERAGE_BYTES > bytes) return null;
        found.push(piece.block === null ? piece : { ...piece, shared: { block: piece.block, holder: page.holder } });
        offset = at;
      }
      if (offset < end && (list === undefined || offset !== at)) return null;
    }
  }
  return found;
}

type Digests = Pick<StoredPart, 'etag' | 'checksum'>;

/** Clients expect the MD5 of the range as the ETag of the part, so a range is read unless its digests are stored. */
async function digestsOf(upload: OpenUpload, copy: PartCopy, source: StoredObject, range: ByteRange): Promise<Digests> {
  const [algorithm, stored] = [upload.settings.checksum?.algorithm, source.record?.checksum];
  if (source.hasMd5 && range.end - range.start === source.bytes) {
    if (algorithm === undefined) return { etag: source.etag };
    if (algorithm === stored?.algorithm) return { etag: source.etag, checksum: stored };
  }
  const [md5, hasher] = [createHash('md5'), copy.createChecksum?.()];
  for await (const chunk of pacedChunks(upload.context, source.read(range.start, range.end))) {
    md5.update(chunk);
    hasher?.update(chunk);
  }
  const checksum = hasher?.digest();
  return { etag: md5.digest('hex'), ...(checksum && { checksum }) };
}

async function sharePart(
  { context, key }: OpenUpload,
  number: number,
  { origin, ...digests }: Digests & Pick<PartCommit, 'origin'>,
  pieces: readonly NewPiece[],
): Promise<StoredPart | Refused> {
  const { data, index } = context.core;
  await confirmAuthorized(context);
  const result = await data.assemble<{ readonly modifiedAtMs: number }>(
    key.account,
    pieces,
    (assembled) =>
      index.commitPart({ ...key, ...assembled, ...digests, ...(origin && { origin }), number, isCopy: true }),
    targetOf(context),
  );
  return 'refused' in result ? result : { ...result, ...digests };
}
