/** The parts of a completed object. An object that was not uploaded in parts counts as one part. */
import * as core from '../../../objects/index.ts';
import type { HttpResponse } from '../../object-http/exchange.ts';
import { contentRange } from '../../object-http/ranges.ts';
import { checksumHeader } from '../body/checksums.ts';
import { S3Error } from '../errors.ts';
import { checksumHeaders } from '../objects.ts';
import { headerOf, type S3Request } from '../request.ts';
import { parsePartNumber } from './parameters.ts';

/** Returns up to `limit` parts from number `first` on. A part shows its checksum only if the object has one like it. */
export async function partsOf({ core: { index } }: S3Request, record: core.ObjectRecord, first: number, limit: number) {
  const parts: core.ObjectPart[] = [];
  if (limit === 0) return parts;
  for await (const { checksum, ...part } of core.objectParts(index, record, first)) {
    const isShown = checksum !== undefined && checksum.algorithm === record.checksum?.algorithm;
    if (parts.push({ ...part, ...(isShown && { checksum }) }) === limit) break;
  }
  return parts;
}

/** Returns the response to a download with `partNumber`. `common` are the headers of the whole object. */
export async function partResponse(
  request: S3Request,
  object: core.StoredObject,
  common: HttpResponse['headers'],
): Promise<HttpResponse> {
  const number = parsePartNumber(request.query.get('partNumber'));
  if (request.headers['range'] !== undefined)
    throw new S3Error('InvalidRequest', 'A request must not have both Range and partNumber.');
  const { bytes, record } = object;
  const count = record?.partCount;
  if (number > (count ?? 1)) throw new S3Error('InvalidPart', `The last part of the object has number ${count ?? 1}.`);
  const whole = { start: 0, size: bytes, checksum: record?.checksum };
  const { start, size, checksum } = record?.partCount ? (await partsOf(request, record, number, 1))[0]! : whole;
  const range = { start, end: start + size };
  const wantsChecksum = checksum !== undefined && headerOf(request, 'x-amz-checksum-mode') === 'ENABLED';
  const headers = {
    ...common,
    ...(wantsChecksum && {
      ...checksumHeaders(record?.checksum),
      [checksumHeader(checksum.algorithm)]: checksum.value,
    }),
    ...(count !== undefined && { 'x-amz-mp-parts-count': count }),
    'content-length': size,
    // HTTP has no form for an empty range.
    ...(size > 0 && { 'content-range': contentRange(range, bytes) }),
  };
  return { status: size > 0 ? 206 : 200, headers, body: object.read(range.start, range.end) };
}
