/** The operations on a bucket itself, and ListBuckets. */
import * as core from '../../../objects/index.ts';
import type { HttpResponse } from '../../object-http/exchange.ts';
import { isFromRclone } from '../../object-http/rclone.ts';
import { escapeXml } from '../../object-http/xml.ts';
import { S3Error } from '../errors.ts';
import { bucketRoutes, empty, type Route, type S3Request } from '../request.ts';
import { notImplemented } from '../unsupported.ts';
import { malformed, readXml } from '../xml-input.ts';
import { isoSeconds, xmlResponse } from '../xml-output.ts';
import { createBucket, DEFAULT_REGION, REGION_HEADER } from './creation.ts';
import { decodeToken, encodeToken, parsePageSize } from './listing-query.ts';

const MAX_BUCKETS = 10_000;
const VERSIONING_STATUS = { enabled: 'Enabled', suspended: 'Suspended' };

/** A GET of a setting. */
const setting = (
  operation: string,
  subresource: string,
  permission: core.Permission,
  render: (record: core.ContainerRecord | null, request: S3Request) => HttpResponse,
) =>
  ({
    operation,
    method: 'GET',
    subresource,
    action: 'administer',
    permission,
    handle: async (request: S3Request, context: core.ContainerContext) => render(recordOf(context), request),
  }) as const;

export const BUCKET_ROUTES: readonly Route[] = [
  {
    operation: 'ListBuckets',
    method: 'GET',
    level: 'service',
    parameters: ['prefix', 'max-buckets', 'continuation-token'],
    action: 'administer',
    permission: 's3:ListAllMyBuckets',
    handle: listBuckets,
  },
  ...bucketRoutes([
    {
      operation: 'CreateBucket',
      method: 'PUT',
      action: 'administer',
      permission: 's3:CreateBucket',
      isInOwnAccount: true,
      handle: createBucket,
    },
    {
      operation: 'HeadBucket',
      method: 'HEAD',
      action: 'browse',
      permission: 's3:ListBucket',
      handle: async (_request, context) =>
        empty(200, { 'x-amz-bucket-region': recordOf(context)?.headers[REGION_HEADER] ?? DEFAULT_REGION }),
    },
    {
      operation: 'DeleteBucket',
      method: 'DELETE',
      action: 'administer',
      permission: 's3:DeleteBucket',
      handle: deleteBucket,
    },
    {
      operation: 'PutBucketVersioning',
      method: 'PUT',
      subresource: 'versioning',
      action: 'administer',
      permission: 's3:PutBucketVersioning',
      handle: putVersioning,
    },
    setting('GetBucketVersioning', 'versioning', 's3:GetBucketVersioning', (record, request) =>
      xmlResponse('VersioningConfiguration', { Status: versioningStatus(record, request) }),
    ),
    {
      ...setting('GetBucketLocation', 'location', 's3:GetBucketLocation', (record) =>
        xmlResponse('LocationConstraint', escapeXml(record?.headers[REGION_HEADER] ?? '')),
      ),
      // Clients ask for the location before any other request.
      action: 'browse',
    },
    // Tools read these settings to describe a bucket. No request can change them.
    setting('GetBucketRequestPayment', 'requestPayment', 's3:GetBucketRequestPayment', () =>
      xmlResponse('RequestPaymentConfiguration', { Payer: 'BucketOwner' }),
    ),
    setting('GetBucketAccelerateConfiguration', 'accelerate', 's3:GetAccelerateConfiguration', () =>
      xmlResponse('AccelerateConfiguration', {}),
    ),
    setting('GetBucketOwnershipControls', 'ownershipControls', 's3:GetBucketOwnershipControls', () => {
      throw new S3Error('OwnershipControlsNotFoundError');
    }),
  ]),
];

/** Returns null for a virtual bucket. */
export function recordOf(context: core.ContainerContext): core.ContainerRecord | null {
  const { container } = context.found;
  if (container === null && !core.isVirtual(context.core, context.resource)) throw new S3Error('NoSuchBucket');
  return container;
}

/** `rclone purge` deletes all versions if it gets a status, so no bucket with a trash shows one to rclone. */
function versioningStatus(record: core.ContainerRecord | null, request: S3Request): string | undefined {
  if (record?.versioning === undefined || !core.isVersioningRequested(record)) return undefined;
  return isFromRclone(request) && core.servesTrash(record) ? undefined : VERSIONING_STATUS[record.versioning];
}

async function listBuckets({ query }: S3Request, context: core.RequestContext): Promise<HttpResponse> {
  const limit = parsePageSize('max-buckets', query.get('max-buckets'), MAX_BUCKETS);
  if (limit === 0) throw new S3Error('InvalidArgument', 'max-buckets must be at least 1.');
  const [prefix, marker] = [query.get('prefix'), decodeToken(query.get('continuation-token') ?? '')];
  const { list } = await core.getAccount(context);
  const found = await list({
    prefix: prefix ?? '',
    marker,
    limit: limit + 1,
    delimiter: '',
    endMarker: '',
    reverse: false,
  });
  const buckets = found.slice(0, limit).filter((row) => 'name' in row);
  const { account } = context.resource;
  return xmlResponse('ListAllMyBucketsResult', {
    Owner: { ID: account, DisplayName: account },
    Buckets: {
      Bucket: buckets.map(({ name, createdAtMs, modifiedAtMs }) => ({
        Name: name,
        CreationDate: isoSeconds(createdAtMs ?? modifiedAtMs),
      })),
    },
    ContinuationToken: found.length > limit ? encodeToken(buckets.at(-1)!.name) : undefined,
    Prefix: prefix,
  });
}

async function deleteBucket(request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  await core.deleteContainer(context);
  request.ownBuckets.forget(context.resource.account, context.resource.container);
  return empty(204);
}

async function putVersioning(request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const configuration = (await readXml(request, 'VersioningConfiguration')).only('Status', 'MfaDelete', 'MFADelete');
  for (const name of ['MfaDelete', 'MFADelete'])
    if ((configuration.textOf(name) || 'Disabled') !== 'Disabled') throw notImplemented('MFA delete');
  const status = configuration.requiredText('Status');
  if (!Object.values(VERSIONING_STATUS).includes(status)) throw malformed('Status must be Enabled or Suspended.');
  await core.confirmAuthorized(context);
  await core.setVersioning(context, status === VERSIONING_STATUS.enabled);
  return empty(200);
}
