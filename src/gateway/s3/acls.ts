/** The ACLs of buckets and objects. */
import { describeCause, describeReader, type ListedReader, shortList } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { requireBucketName } from './contexts.ts';
import { readDocument } from './documents.ts';
import { S3Error } from './errors.ts';
import { aclInDocument, aclInHeaders, isPublicObject, renderAcl } from './grants.ts';
import { bucketRoutes, empty, headerOf, objectRoutes, type S3Request } from './request.ts';
import { selectVersion, updateVersion, versionHeaders } from './versions.ts';
import { parseXml } from './xml-input.ts';
import { xmlResponse } from './xml-output.ts';

const ROOT = 'AccessControlPolicy';
const MAX_ACL_BYTES = 64 << 10;
const ACL = { subresource: 'acl', action: 'administer' } as const;

export const ACL_ROUTES = [
  ...bucketRoutes([
    { ...ACL, operation: 'GetBucketAcl', method: 'GET', permission: 's3:GetBucketAcl', handle: getBucketAcl },
    { ...ACL, operation: 'PutBucketAcl', method: 'PUT', permission: 's3:PutBucketAcl', handle: putBucketAcl },
  ]),
  ...objectRoutes([
    {
      ...ACL,
      operation: 'GetObjectAcl',
      method: 'GET',
      parameters: ['versionId'],
      permission: 's3:GetObjectAcl',
      versionPermission: 's3:GetObjectVersionAcl',
      handle: getObjectAcl,
    },
    {
      ...ACL,
      operation: 'PutObjectAcl',
      method: 'PUT',
      parameters: ['versionId'],
      permission: 's3:PutObjectAcl',
      versionPermission: 's3:PutObjectVersionAcl',
      handle: putObjectAcl,
    },
  ]),
];

async function getBucketAcl(_request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const canned = core.getBucketAcl(context);
  const acl = canned === 'private' && core.hasPublicObjects(context.found.container) ? 'indirect' : canned;
  return xmlResponse(ROOT, renderAcl(acl, context.resource.account));
}

async function putBucketAcl(request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const { acl } = await readAcl(request, context);
  if (acl !== 'indirect') await core.putBucketAcl(context, acl);
  else if (!core.hasPublicObjects(context.found.container)) await core.putBucketAcl(context, 'private');
  return empty(200);
}

async function getObjectAcl(request: S3Request, opened: core.ObjectContext): Promise<HttpResponse> {
  const context = await selectVersion(request, opened);
  const access = await core.getObjectAccess(context);
  const acl = renderAcl(access === 'public' ? 'public-read' : access, context.resource.account);
  return xmlResponse(ROOT, acl, versionHeaders(context, context.found.object ?? undefined));
}

async function putObjectAcl(request: S3Request, opened: core.ObjectContext): Promise<HttpResponse> {
  const { acl, isStrict } = await readAcl(request, opened);
  const context = core.withConditionValues(opened, { 's3:x-amz-acl': acl === 'indirect' ? 'private' : acl });
  const access = acl === 'indirect' ? acl : isPublicObject(acl) ? 'public' : 'private';
  const headers = await updateVersion(request, context, async (version) => {
    const changed = await core.setObjectAccess(context, version, access);
    if (isStrict) refuseRemaining(await core.endNamedAccess(context, changed));
    return changed;
  });
  return empty(200, headers);
}

function refuseRemaining(readers: readonly ListedReader[] | 'unnamed'): void {
  if (readers.length === 0) return;
  const describe = (reader: ListedReader) =>
    `${describeReader(reader)} (${describeCause(reader)}${reader.path && ` of ${reader.path}`})`;
  const names = readers === 'unnamed' ? 'others' : shortList([...new Set(readers.map(describe))]);
  throw new S3Error(
    'InvalidBucketState',
    `The object's own ACL is private now, but it can still be read by ${names}. End that access where it is set, or ` +
      'hide the object from its folder with `archipelago share PATH --read .none`.',
  );
}

/** `isStrict` means that the client expects the access of others to end. */
async function readAcl(request: S3Request, context: core.RequestContext) {
  const { account } = context.resource;
  const inHeaders = aclInHeaders(request, account);
  const document = await readDocument(request, MAX_ACL_BYTES);
  if ((inHeaders === undefined) === (document.byteLength === 0))
    throw new S3Error('InvalidRequest', 'The ACL must be either in the headers or in the body.');
  await core.confirmAuthorized(context);
  const given = inHeaders ?? aclInDocument(parseXml(document, ROOT), account);
  const acl = given === 'withdrawn' ? 'private' : given;
  if (acl !== 'private' && acl !== 'indirect') await requireBucketName(context);
  // s3cmd sends the source's ACL as a document after each copy, which must neither fail nor end a share.
  return { acl, isStrict: given === 'withdrawn' || headerOf(request, 'x-amz-acl') === 'private' };
}
