/** CORS for containers and their objects, as the container's `X-Container-Meta-Access-Control-*` headers set it. */
import * as core from '../../objects/index.ts';
import { type CorsRule, corsHeaders, corsRequestOf, findCorsRule, isPreflight, withCors } from '../object-http/cors.ts';
import { ERROR_CODE } from '../object-http/error-codes.ts';
import { type HttpRequest, type HttpResponse, prefetch } from '../object-http/exchange.ts';
import { METHODS } from './objects.ts';
import { ACCOUNT_PREFIX } from './parsing.ts';
import { empty, errorResponse, unauthorized } from './responses.ts';

const PREFIX = 'x-container-meta-access-control-';
/** Scripts can read these headers, and all metadata, without further configuration. */
const ALWAYS_EXPOSED = ['etag', 'x-timestamp', 'x-trans-id', 'x-openstack-request-id'];
const METADATA = /^x-(container|object)-meta-/;

/**
 * Responds to a preflight, which has no credentials. For another request, adds the headers to what `handle` returns.
 * The account has its prefix.
 */
export async function handleCrossOrigin(
  request: HttpRequest,
  objectCore: core.ObjectCore,
  { account, container }: core.Resource,
  handle: () => Promise<HttpResponse>,
): Promise<HttpResponse> {
  const asked = corsRequestOf(request);
  if (asked === null || container === null || !account.startsWith(ACCOUNT_PREFIX)) return handle();
  const record = await core.peekContainer(objectCore, account.slice(ACCOUNT_PREFIX.length), container);
  const configured = record && ruleOf(record.headers);
  const rule = configured && findCorsRule([configured], asked);
  if (isPreflight(request)) {
    // The same response for a container that does not exist.
    if (rule === null) return withCors(unauthorized('unknown', 'The container does not allow this origin or method.'));
    return withCors(empty(200, { allow: METHODS.join(', ') }), corsHeaders(rule, asked));
  }
  const response = await handle()
    .then((result) => (request.method === 'GET' ? prefetch(result) : result))
    .catch(errorResponse);
  if (rule === null) return withCors(response);
  const metadata = Object.keys(response.headers).filter((name) => METADATA.test(name));
  const exposedHeaders = [...ALWAYS_EXPOSED, ...metadata, ...rule.exposedHeaders];
  if (response.status >= 400) exposedHeaders.push(ERROR_CODE);
  return withCors(response, corsHeaders({ ...rule, exposedHeaders }, asked));
}

function ruleOf(headers: core.Headers): CorsRule {
  const listOf = (name: string) => headers[PREFIX + name]?.match(/[^\s,]+/g) ?? [];
  const maxAge = headers[`${PREFIX}max-age`] ?? '';
  return {
    origins: listOf('allow-origin'),
    methods: METHODS,
    headers: ['*'],
    exposedHeaders: listOf('expose-headers'),
    ...(/^\d{1,9}$/.test(maxAge) && { maxAgeSeconds: Number(maxAge) }),
  };
}
