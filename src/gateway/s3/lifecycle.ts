/** The lifecycle configuration of a bucket. The owner of the object index applies it. */
import { randomUUID } from 'node:crypto';
import * as core from '../../objects/index.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { S3Error } from './errors.ts';
import { parseLifecycle, renderLifecycle } from './lifecycle-xml.ts';
import { bucketRoutes, empty, type S3Request } from './request.ts';
import { readXml } from './xml-input.ts';
import { xmlResponse } from './xml-output.ts';

const ROOT = 'LifecycleConfiguration';
const MAX_XML_BYTES = 256 << 10;
const LIFECYCLE = { subresource: 'lifecycle', action: 'administer' } as const;

export const LIFECYCLE_ROUTES = bucketRoutes([
  {
    ...LIFECYCLE,
    operation: 'GetBucketLifecycleConfiguration',
    method: 'GET',
    permission: 's3:GetLifecycleConfiguration',
    handle: getLifecycle,
  },
  {
    ...LIFECYCLE,
    operation: 'PutBucketLifecycleConfiguration',
    method: 'PUT',
    permission: 's3:PutLifecycleConfiguration',
    handle: putLifecycle,
  },
  {
    ...LIFECYCLE,
    operation: 'DeleteBucketLifecycle',
    method: 'DELETE',
    permission: 's3:PutLifecycleConfiguration',
    handle: (_request, context) => core.putConfiguration(context, 'lifecycle', null).then(() => empty(204)),
  },
]);

async function getLifecycle(_request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const text = await core.getConfiguration(context, 'lifecycle');
  if (text === null) throw new S3Error('NoSuchLifecycleConfiguration');
  // Terraform waits until it reads back the default that it has sent.
  const headers = { 'x-amz-transition-default-minimum-object-size': 'all_storage_classes_128K' };
  return xmlResponse(ROOT, renderLifecycle(core.decodeLifecycle(text)), headers);
}

async function putLifecycle(request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const rules = parseLifecycle(await readXml(request, ROOT, MAX_XML_BYTES), randomUUID);
  await core.confirmAuthorized(context);
  await core.putConfiguration(context, 'lifecycle', core.encodeLifecycle(rules));
  return empty(200);
}
