/** GetObjectAttributes. */

import * as core from '../../../objects/index.ts';
import type { HttpResponse } from '../../object-http/exchange.ts';
import { openObject } from '../downloads.ts';
import { S3Error } from '../errors.ts';
import { etagOf, parseConditions } from '../etags.ts';
import { headerOf, type S3Request } from '../request.ts';
import { s3ClassOf } from '../storage-classes.ts';
import { httpTime, versionHeaders } from '../versions.ts';
import { type XmlTree, xmlResponse } from '../xml-output.ts';
import { checksumElement, checksumWithType } from './checksums.ts';
import { partsOf } from './object-parts.ts';
import { MAX_ROWS, parseCount } from './parameters.ts';

const ATTRIBUTES = ['ETag', 'Checksum', 'ObjectParts', 'StorageClass', 'ObjectSize'];

export async function getObjectAttributes(request: S3Request, opened: core.ObjectContext): Promise<HttpResponse> {
  const wanted = (headerOf(request, 'x-amz-object-attributes') ?? '').split(',').map((name) => name.trim());
  if (wanted.some((name) => !ATTRIBUTES.includes(name)))
    throw new S3Error('InvalidArgument', `x-amz-object-attributes must list some of ${ATTRIBUTES.join(', ')}.`);
  const { context, object } = await openObject(request, opened);
  const { record } = object;
  const headers = {
    'last-modified': httpTime(object.modifiedAtMs),
    ...versionHeaders(context, context.found.object ?? undefined),
  };
  const verdict = core.evaluateConditions(parseConditions(request.headers), object);
  if (verdict === 'unmet') throw new S3Error('PreconditionFailed');
  if (verdict === 'known') return { status: 304, headers };
  const attributes: XmlTree = {
    ETag: etagOf(object).slice(1, -1),
    Checksum: record?.checksum && checksumWithType(record.checksum),
    ObjectParts: record?.partCount && wanted.includes('ObjectParts') ? await partElements(request, record) : undefined,
    StorageClass: await s3ClassOf(request, object),
    ObjectSize: object.bytes,
  };
  const selected = Object.entries(attributes).filter(([name]) => wanted.includes(name));
  return xmlResponse('GetObjectAttributesResponse', Object.fromEntries(selected), headers);
}

async function partElements(request: S3Request, record: core.ObjectRecord): Promise<XmlTree> {
  const count = (name: string, fallback: number) => parseCount(name, headerOf(request, name), fallback);
  const [after, limit] = [count('x-amz-part-number-marker', 0), Math.min(MAX_ROWS, count('x-amz-max-parts', MAX_ROWS))];
  const parts = await partsOf(request, record, after + 1, limit);
  return {
    PartsCount: record.partCount,
    PartNumberMarker: after,
    NextPartNumberMarker: after + parts.length,
    MaxParts: limit,
    IsTruncated: limit > 0 && after + parts.length < record.partCount!,
    Part: parts.map(({ number, size, checksum }) => ({ PartNumber: number, Size: size, ...checksumElement(checksum) })),
  };
}
