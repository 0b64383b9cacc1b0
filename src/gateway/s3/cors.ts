/** The CORS configuration of a bucket, preflight requests, and the CORS headers of all other responses. */
import { ArchipelagoError } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { type CorsRule, corsHeaders, corsRequestOf, findCorsRule, isPreflight, withCors } from '../object-http/cors.ts';
import type { HttpRequest, HttpResponse } from '../object-http/exchange.ts';
import { decodeCors, encodeCors, parseCors, renderCors } from './cors-rules.ts';
import { S3Error } from './errors.ts';
import { bucketRoutes, empty, type S3Request } from './request.ts';
import { readXml } from './xml-input.ts';
import { xmlResponse } from './xml-output.ts';

const ROOT = 'CORSConfiguration';
const CORS = { subresource: 'cors', action: 'administer' } as const;

export const CORS_ROUTES = bucketRoutes([
  { ...CORS, operation: 'GetBucketCors', method: 'GET', permission: 's3:GetBucketCORS', handle: getCors },
  { ...CORS, operation: 'PutBucketCors', method: 'PUT', permission: 's3:PutBucketCORS', handle: putCors },
  {
    ...CORS,
    operation: 'DeleteBucketCors',
    method: 'DELETE',
    permission: 's3:PutBucketCORS',
    handle: (_request, context) => core.putConfiguration(context, 'cors', null).then(() => empty(204)),
  },
]);

async function getCors(_request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const text = await core.getConfiguration(context, 'cors');
  if (text === null) throw new S3Error('NoSuchCORSConfiguration');
  return xmlResponse(ROOT, renderCors(decodeCors(text)));
}

async function putCors(request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const rules = parseCors(await readXml(request, ROOT));
  await core.confirmAuthorized(context);
  await core.putConfiguration(context, 'cors', encodeCors(rules));
  return empty(200);
}

/** The bucket of a request, as far as it is known before or without authentication. */
interface BucketAddress {
  readonly bucket: string | null;
  readonly identity: core.Identity | null;
}

/** A preflight is never signed. The signature in a presigned URL is for another method, and is ignored. */
export async function handlePreflight(request: HttpRequest, objectCore: core.ObjectCore, bucket: string | null) {
  if (!isPreflight(request))
    throw new S3Error('BadRequest', 'OPTIONS needs the headers Origin and Access-Control-Request-Method.');
  const allowed = await allowingHeaders(request, objectCore, { bucket, identity: null });
  if (allowed === undefined) throw new S3Error('AccessForbidden');
  return empty(200, allowed);
}

/** Adds the CORS headers to the response for a request with an origin. Never fails. */
export async function withBucketCors(
  response: HttpResponse,
  request: HttpRequest,
  objectCore: core.ObjectCore,
  address: BucketAddress,
): Promise<HttpResponse> {
  try {
    return withCors(response, await allowingHeaders(request, objectCore, address));
  } catch (error) {
    // The request may have taken effect, so its status must stay. Without the headers, no script reads the response.
    return withCors({ error: ArchipelagoError.from(error, 'reading the CORS rules'), ...response });
  }
}

async function allowingHeaders(request: HttpRequest, objectCore: core.ObjectCore, address: BucketAddress) {
  const asked = corsRequestOf(request);
  const rule = asked && findCorsRule(await rulesOf(objectCore, address), asked);
  if (asked === null || rule === null) return undefined;
  const headers = corsHeaders(rule, asked);
  return rule.origins.includes('*') ? headers : { ...headers, 'access-control-allow-credentials': 'true' };
}

async function rulesOf(objectCore: core.ObjectCore, { bucket, identity }: BucketAddress): Promise<readonly CorsRule[]> {
  const account = bucket === null ? null : await core.resolveBucket(objectCore, identity, bucket);
  if (bucket === null || typeof account !== 'string') return [];
  const record = await core.peekContainer(objectCore, account, bucket);
  return (await core.readConfiguration(objectCore, { account, container: bucket }, record, 'cors', decodeCors)) ?? [];
}
