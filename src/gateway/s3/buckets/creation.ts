/** CreateBucket. */
import * as core from '../../../objects/index.ts';
import type { HttpResponse } from '../../object-http/exchange.ts';
import { readDocument } from '../documents.ts';
import { S3Error } from '../errors.ts';
import { aclInHeaders } from '../grants.ts';
import { lockSettingsOf } from '../lock-formats.ts';
import { empty, type S3Request } from '../request.ts';
import { notImplemented } from '../unsupported.ts';
import { parseXml } from '../xml-input.ts';
import { isBucketName } from './names.ts';
import { parseBucketTags, storeBucketTags } from './tagging.ts';

/** The container header with the location constraint. It is only a label: every region is served alike. */
export const REGION_HEADER = 'x-container-region';
export const DEFAULT_REGION = 'us-east-1';
const MAX_DOCUMENT_BYTES = 128 << 10;

/** Returns the settings in the request's headers. They take effect in the step that creates the bucket. */
function settingsOf(request: S3Request, account: string): core.BucketSettings {
  return { headers: core.cannedAclHeaders(aclInHeaders(request, account) ?? 'private'), ...lockSettingsOf(request) };
}

/** Tools create their bucket before each run, so that succeeds for an existing one, unless settings would be lost. */
export async function createBucket(request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const { account, container } = context.resource;
  if (context.found.container === null && !isBucketName(container)) {
    const rule = '3 to 63 lower-case letters, digits, dots and hyphens that form a host name';
    throw new S3Error('InvalidBucketName', `A bucket name must have ${rule}.`);
  }
  const { headers, ...settings } = settingsOf(request, account);
  const { region, tags } = await readConfiguration(request);
  await core.confirmAuthorized(context);
  if (tags.length > 0) core.enforceUnrestricted(request.identity);
  const label = region !== '' && region !== DEFAULT_REGION && { [REGION_HEADER]: region };
  const { isNew } = await core.createBucket(context, { ...settings, headers: { ...headers, ...label } });
  if (!isNew && (tags.length > 0 || Object.values({ ...headers, ...settings }).some(Boolean)))
    throw new S3Error('BucketAlreadyOwnedByYou');
  if (tags.length > 0) await storeBucketTags(context, tags);
  return empty(200, { location: `/${encodeURIComponent(container)}` });
}

async function readConfiguration(request: S3Request): Promise<{ region: string; tags: core.Tag[] }> {
  const document = await readDocument(request, MAX_DOCUMENT_BYTES);
  if (document.byteLength === 0) return { region: '', tags: [] };
  const configuration = parseXml(document, 'CreateBucketConfiguration');
  if (configuration.optional('Location') || configuration.optional('Bucket')) throw notImplemented('directory buckets');
  const region = configuration.only('LocationConstraint', 'Tags').textOf('LocationConstraint') ?? '';
  if (!/^[\w.-]{0,64}$/.test(region)) throw new S3Error('InvalidLocationConstraint');
  const tags = configuration.optional('Tags');
  return { region, tags: tags === undefined ? [] : parseBucketTags(tags) };
}
