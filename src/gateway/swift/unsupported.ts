/**
 * Requests for features of Swift and Pithos that this server does not implement. Without its query parameter or header,
 * each is an ordinary request with another effect: a hashmap would replace the object that it describes. They are
 * therefore refused, never ignored.
 */
import { DEDUPLICATION_POLICY, type Resource } from '../../objects/index.ts';
import { firstHeader, type HttpResponse, text } from '../object-http/exchange.ts';
import { isCopy, isReading, type SwiftRequest } from './parsing.ts';

const WRITING = ['PUT', 'POST', 'COPY', 'MOVE'];

const VERSIONS = 'this kind of versioning (use X-Versions-Enabled and ?version-id)';
const MAX_SKEW_MS = 15 * 60_000;

const PARTIAL = 'partial updates (upload the whole object)';

/** The feature that each header requests. An empty value requests nothing. */
const HEADERS = new Map([
  ['content-range', PARTIAL],
  ['x-container-sync-to', 'container synchronization'],
  ['x-history-location', VERSIONS],
  ['x-object-bytes', PARTIAL],
  ['x-source-object', PARTIAL],
  ['x-symlink-target', 'symbolic links'],
  ['x-versions-location', VERSIONS],
]);

/** The part of the request that needs the feature, and the feature. */
type Unsupported = readonly [cause: string, feature: string];

/** Returns null for a request that the server implements. */
export function refuseUnsupported(request: SwiftRequest, resource: Resource, wallMs: number): HttpResponse | null {
  const found = inQuery(request, resource, wallMs) ?? inHeaders(request) ?? inBody(request, resource);
  return found === null ? null : text(400, `${found[0]}: this server does not support ${found[1]}.`);
}

function inQuery({ method, headers, query }: SwiftRequest, { name }: Resource, wallMs: number): Unsupported | null {
  if (query.size === 0) return null;
  if (query.has('extract-archive')) return ['?extract-archive', 'unpacking archives'];
  if (query.has('move') && method === 'POST' && (query.size > 1 || name !== null))
    return ['?move', 'moves with other parameters, or at the path of an object'];
  // kamaki deletes a container with `until` set to the present. Only an empty one can be deleted, so nothing is lost.
  if (query.has('until') && !(method === 'DELETE' && name === null && isNear(query.get('until'), wallMs)))
    return ['?until', VERSIONS];
  if (query.get('delimiter') && !isReading(method) && method !== 'DELETE')
    return ['?delimiter', 'recursive copies and moves'];
  if (
    query.get('version-id') &&
    !isReading(method) &&
    (name === null || query.get('delimiter') || query.has('bulk-delete'))
  )
    return ['?version-id', 'versions of anything but one object'];
  // A client that deletes what it has listed must not get the objects that its filter excludes.
  if (name === null) return query.get('meta') ? ['?meta', 'filtering by metadata (use HEAD on each object)'] : null;
  if (query.has('hashmap') && !isReading(method) && (method !== 'PUT' || isCopy(method, headers)))
    return ['?hashmap', 'hashmaps in this request (use GET, or PUT without a source)'];
  if (query.has('update') && !isReading(method) && method !== 'POST')
    return ['?update', 'merging metadata in this request (use POST)'];
  if (query.get('multipart-manifest') === 'put' && (query.has('hashmap') || isCopy(method, headers)))
    return ['?multipart-manifest=put', 'manifests in a copy or a hashmap (copy with ?multipart-manifest=get)'];
  if (query.has('part-number') && isCopy(method, headers)) return ['?part-number', 'copying a part (use Range)'];
  if (query.has('version') && !isReading(method)) return ['?version', VERSIONS];
  return null;
}

const isNear = (seconds: string | null, wallMs: number) => Math.abs(Number(seconds) * 1000 - wallMs) <= MAX_SKEW_MS;

function inHeaders({ method, headers }: SwiftRequest): Unsupported | null {
  if (!WRITING.includes(method)) return null;
  for (const name in headers) {
    const feature = firstHeader(headers, name) ? featureOf(name) : undefined;
    if (feature !== undefined) return [name, feature];
  }
  return null;
}

function featureOf(header: string): string | undefined {
  if (/^x-account-quota-(bytes|count)-policy-/.test(header)) return 'quotas for a storage policy (there is only one)';
  if (header === DEDUPLICATION_POLICY || /^x-container-policy-(quota|versioning)$/.test(header)) return undefined;
  if (header.startsWith('x-container-policy-')) return 'container policies';
  return HEADERS.get(header);
}

/** A POST changes only metadata here, so it would acknowledge uploaded data and discard it. */
function inBody({ method, headers, query }: SwiftRequest, { container }: Resource): Unsupported | null {
  if (method !== 'POST' || container === null || query.has('bulk-delete')) return null;
  const hasBody = Number(firstHeader(headers, 'content-length')) > 0 || headers['transfer-encoding'] !== undefined;
  const isData = /^(application\/octet-stream|multipart\/form-data)\b/i.test(
    firstHeader(headers, 'content-type') ?? '',
  );
  return hasBody && isData ? ['POST with data', 'forms, or appending to an object (use PUT)'] : null;
}
