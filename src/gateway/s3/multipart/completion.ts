/** CompleteMultipartUpload. */
import * as core from '../../../objects/index.ts';
import { type HttpResponse, split } from '../../object-http/exchange.ts';
import { withDocumentMemory } from '../documents.ts';
import { S3Error } from '../errors.ts';
import { etagOf } from '../etags.ts';
import { expirationHeaders } from '../expiration.ts';
import { writeConditions } from '../objects.ts';
import { headerOf, type S3Request } from '../request.ts';
import { respondEventually } from '../slow-responses.ts';
import { newVersionHeaders } from '../versions.ts';
import { readXml } from '../xml-input.ts';
import { xmlResponse } from '../xml-output.ts';
import { checksumWithType, objectChecksum } from './checksums.ts';
import { parseCount, parsePartList, uploadIdOf } from './parameters.ts';

/** Enough for 10,000 indented parts with the longest checksum. */
const MAX_DOCUMENT_BYTES = 4 << 20;
const OBJECT_SIZE = 'x-amz-mp-object-size';

export async function completeUpload(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  const parts = parsePartList(await readXml(request, 'CompleteMultipartUpload', MAX_DOCUMENT_BYTES));
  const conditions = writeConditions(request, context);
  const review = (stored: readonly core.ListedPart[], settings: core.UploadSettings) => {
    const size = stored.reduce((sum, part) => sum + part.size, 0);
    if (parseCount(OBJECT_SIZE, headerOf(request, OBJECT_SIZE), size) !== size)
      throw new S3Error('InvalidRequest', `The parts have ${size} bytes, which differs from ${OBJECT_SIZE}.`);
    return objectChecksum(request, parts, stored, settings);
  };
  return respondEventually(request, async () => {
    const completed = await withDocumentMemory(request, MAX_DOCUMENT_BYTES, () =>
      core.completeUpload(context, uploadIdOf(request), { parts, conditions, review }),
    );
    const result = {
      Location: request.origin + split(request.url, '?')[0],
      Bucket: context.resource.container,
      Key: context.resource.name,
      ETag: etagOf(completed),
      ...checksumWithType(completed.checksum),
    };
    const expiration = completed.lifecycle && (await expirationHeaders(context, completed.lifecycle));
    return xmlResponse('CompleteMultipartUploadResult', result, { ...newVersionHeaders(completed), ...expiration });
  });
}
