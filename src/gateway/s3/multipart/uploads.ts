/** CreateMultipartUpload, UploadPart, UploadPartCopy and AbortMultipartUpload. */

import * as core from '../../../objects/index.ts';
import type { HttpResponse } from '../../object-http/exchange.ts';
import { checksumHeader } from '../body/checksums.ts';
import { copySourceOf } from '../copies.ts';
import { declaredMd5 } from '../documents.ts';
import { isRefusal, S3Error } from '../errors.ts';
import { etagOf } from '../etags.ts';
import { describeObject } from '../metadata.ts';
import { empty, headerOf, type S3Request } from '../request.ts';
import { respondEventually } from '../slow-responses.ts';
import { requestedClass } from '../storage-classes.ts';
import { isoSeconds, xmlResponse } from '../xml-output.ts';
import { checksumElement, requestedScheme, startChecksum, typeOf } from './checksums.ts';
import { parseCopyRange, parsePartNumber, uploadIdOf } from './parameters.ts';

export async function createUpload(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  const checksum = requestedScheme(request);
  const settings = { metadata: describeObject(request), ...(checksum && { checksum }) };
  const id = await core.createUpload(context, { ...settings, ...(await requestedClass(request)) });
  const { container, name } = context.resource;
  const headers = checksum && {
    'x-amz-checksum-algorithm': checksum.algorithm,
    'x-amz-checksum-type': typeOf(checksum),
  };
  return xmlResponse('InitiateMultipartUploadResult', { Bucket: container, Key: name, UploadId: id }, headers);
}

export async function uploadPart(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  const { body } = request;
  const number = parsePartNumber(request.query.get('partNumber'));
  if ((headerOf(request, 'content-length') ?? headerOf(request, 'transfer-encoding')) === undefined)
    throw new S3Error('MissingContentLength');
  const upload = await core.openUpload(context, uploadIdOf(request));
  const scheme = upload.settings.checksum;
  // Each part gets a checksum by the upload's algorithm, whichever the client has declared for it.
  const own = scheme === undefined || scheme.algorithm === body.algorithm ? null : startChecksum(scheme);
  const { etag, checksum } = await core.putPart(upload, {
    number,
    body: own === null ? body.chunks : observed(body.chunks, own.update),
    length: body.length,
    md5: declaredMd5(request),
    checksum: () => own?.digest() ?? body.checksum(),
  });
  return empty(200, {
    etag: etagOf({ etag }),
    ...(checksum && { [checksumHeader(checksum.algorithm)]: checksum.value }),
  });
}

async function* observed(chunks: AsyncIterable<Uint8Array>, observe: (chunk: Uint8Array) => void) {
  for await (const chunk of chunks) {
    observe(chunk);
    yield chunk;
  }
}

export async function copyPart(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  if (request.body.length) throw new S3Error('InvalidRequest', 'A copy request must not have a body.');
  const number = parsePartNumber(request.query.get('partNumber'));
  const range = parseCopyRange(headerOf(request, 'x-amz-copy-source-range'));
  const upload = await core.openUpload(context, uploadIdOf(request));
  const { from, version, fromConditions: conditions } = await copySourceOf(request);
  const scheme = upload.settings.checksum;
  const copy = {
    number,
    from,
    version,
    conditions,
    range,
    ...(scheme && { createChecksum: () => startChecksum(scheme) }),
  };
  return respondEventually(request, async () => {
    const { source, ...part } = await core.copyPart(upload, copy).catch((error: unknown) => {
      throw version !== undefined && isRefusal(error, 'no-object') ? new S3Error('NoSuchVersion') : error;
    });
    const record = source.large?.manifest.record ?? source.record;
    return xmlResponse(
      'CopyPartResult',
      { LastModified: isoSeconds(part.modifiedAtMs), ETag: etagOf(part), ...checksumElement(part.checksum) },
      record?.isVersioned ? { 'x-amz-copy-source-version-id': core.idOf(record) } : {},
    );
  });
}

export async function abortUpload(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  await core.abortUpload(context, uploadIdOf(request));
  return empty(204);
}
