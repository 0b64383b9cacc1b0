/** Requests for an account or a container. */
import { ArchipelagoError } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { firstHeader, type HttpResponse, text } from '../object-http/exchange.ts';
import { BLOCK_HASH, listHashmaps } from './hashmaps.ts';
import { formatContainers, formatObjects, listResponse, objectQueryOf } from './listing.ts';
import { parseMetadata } from './metadata.ts';
import { ACCOUNT_PREFIX, isReading, type SwiftRequest } from './parsing.ts';
import {
  accountQuotaHeaders,
  containerQuotaHeaders,
  parseAccountQuota,
  withContainerQuota,
  withoutAccountQuota,
} from './quotas.ts';
import { empty, notAllowed, timestamp } from './responses.ts';
import { parseGroupCondition } from './sharing.ts';
import { parseVersioning, versioningHeaders, versionListing } from './versions.ts';

/** The only storage policy. */
export const POLICY = 'default';

export async function handleAccount(request: SwiftRequest, context: core.RequestContext): Promise<HttpResponse> {
  const { method } = request;
  if (method === 'POST') {
    const metadata = withoutAccountQuota(parseMetadata('account', request.headers));
    const quota = parseAccountQuota(request.headers);
    const expected = parseGroupCondition(request, quota !== null);
    await (quota === null
      ? core.updateAccount(context, metadata, expected)
      : core.setAccountQuota(context, quota, metadata));
    return empty(postStatus(request));
  }
  if (!isReading(method)) return notAllowed(['GET', 'HEAD', 'POST'], 'Only an administrator manages accounts.');
  const account = await core.getAccount(context);
  const headers = {
    ...withoutAccountQuota(account.headers),
    ...accountQuotaHeaders(account.quota),
    'x-account-container-count': account.containers,
    'x-account-object-count': account.objects,
    'x-account-bytes-used': account.bytes,
    [`x-account-storage-policy-${POLICY}-container-count`]: account.containers,
    [`x-account-storage-policy-${POLICY}-object-count`]: account.objects,
    [`x-account-storage-policy-${POLICY}-bytes-used`]: account.bytes,
    'x-timestamp': timestamp(account.createdAtMs),
  };
  if (method === 'HEAD') return empty(204, headers);
  const name = `${ACCOUNT_PREFIX}${context.resource.account}`;
  return listResponse(request, headers, account.list, (rows, form) => formatContainers(name, rows, form));
}

export async function handleContainer(request: SwiftRequest, context: core.ContainerContext): Promise<HttpResponse> {
  const { method, headers } = request;
  if (isReading(method)) return readContainer(request, context);
  if (method === 'DELETE') return core.deleteContainer(context).then(() => empty(204));
  if (method !== 'PUT' && method !== 'POST') return notAllowed(['GET', 'HEAD', 'PUT', 'POST', 'DELETE']);
  core.checkContainerName(context.resource.container);
  if (![undefined, '', POLICY].includes(firstHeader(headers, 'x-storage-policy')?.toLowerCase()))
    return text(400, `The only storage policy is '${POLICY}'.`);
  const { isNew } = await core.putContainer(
    context,
    {
      ...withContainerQuota(parseMetadata('container', headers), headers),
      ...parseDeduplication(request),
    },
    method === 'PUT',
    parseVersioning(headers),
  );
  return empty(method === 'POST' ? postStatus(request) : isNew ? 201 : 202);
}

function parseDeduplication({ headers }: SwiftRequest): core.Headers {
  const policy = firstHeader(headers, core.DEDUPLICATION_POLICY)?.toLowerCase();
  if (policy === undefined) return {};
  if (!['', 'auto', 'none'].includes(policy))
    throw new ArchipelagoError('invalid-argument', 'X-Container-Policy-Deduplication must be auto or none.');
  return { [core.DEDUPLICATION_POLICY]: policy === 'none' ? policy : '' };
}

/** Pithos clients send `?update`, and accept only Pithos' status. */
const postStatus = ({ query }: SwiftRequest): number => (query.has('update') ? 202 : 204);

async function readContainer(request: SwiftRequest, context: core.ContainerContext): Promise<HttpResponse> {
  if (request.query.has('hashmap')) return listHashmaps(request, context);
  const { objects, bytes, record, list } = await core.getContainer(context);
  const headers = {
    ...record?.headers,
    'x-container-object-count': objects,
    'x-container-bytes-used': bytes,
    'x-container-block-size': core.BLOCK_BYTES,
    'x-container-block-hash': BLOCK_HASH,
    ...(record && {
      ...containerQuotaHeaders(record),
      ...versioningHeaders(record),
      'x-storage-policy': POLICY,
      'x-timestamp': timestamp(record.createdAtMs),
      // Listings show fractions of a second, which Swift rounds up here.
      'last-modified': new Date(Math.ceil(record.modifiedAtMs / 1000) * 1000).toUTCString(),
    }),
  };
  // A virtual container responds to HEAD with the headers of GET, and ignores `path`.
  if (record !== null && request.method === 'HEAD') return empty(204, headers);
  if (request.query.has('versions')) return versionListing(request, context, headers);
  return listResponse(
    request,
    headers,
    (query) => list(record === null ? query : objectQueryOf(request, query)),
    (rows, form) => formatObjects(context.resource.container, rows, form),
  );
}
