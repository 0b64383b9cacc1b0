/** The tags of an object. Changing them creates no version, and keeps the modification time. */
import * as core from '../../objects/index.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { empty, objectRoutes, type S3Request } from './request.ts';
import { MAX_OBJECT_TAGS, parseTagging, renderTagging } from './tags.ts';
import { selectVersion, updateAttributes, versionHeaders } from './versions.ts';
import { readXml } from './xml-input.ts';
import { xmlResponse } from './xml-output.ts';

const TAGGING = { subresource: 'tagging', parameters: ['versionId'] };

export const OBJECT_TAG_ROUTES = objectRoutes([
  {
    ...TAGGING,
    operation: 'GetObjectTagging',
    method: 'GET',
    action: 'read',
    permission: 's3:GetObjectTagging',
    versionPermission: 's3:GetObjectVersionTagging',
    handle: getTags,
  },
  {
    ...TAGGING,
    operation: 'PutObjectTagging',
    method: 'PUT',
    action: 'write',
    permission: 's3:PutObjectTagging',
    versionPermission: 's3:PutObjectVersionTagging',
    handle: putTags,
  },
  {
    ...TAGGING,
    operation: 'DeleteObjectTagging',
    method: 'DELETE',
    action: 'write',
    permission: 's3:DeleteObjectTagging',
    versionPermission: 's3:DeleteObjectVersionTagging',
    handle: async (request, context) => empty(204, await updateAttributes(request, context, { tags: null })),
  },
]);

async function getTags(request: S3Request, opened: core.ObjectContext): Promise<HttpResponse> {
  const context = await selectVersion(request, opened);
  const { record } = await core.getOwnContent(context);
  return xmlResponse('Tagging', renderTagging(record?.attributes?.tags ?? []), versionHeaders(context, record));
}

async function putTags(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  const tags = parseTagging(await readXml(request, 'Tagging'), MAX_OBJECT_TAGS);
  return empty(200, await updateAttributes(request, context, { tags }));
}
