/** The S3 API. It parses and renders; the object core decides. */

import { randomUUID } from 'node:crypto';
import * as core from '../../objects/index.ts';
import { browserHeaders, withCors } from '../object-http/cors.ts';
import * as http from '../object-http/exchange.ts';
import { firstHeader, type HttpRequest, type HttpResponse } from '../object-http/exchange.ts';
import { authenticate } from './authenticate.ts';
import { OwnBuckets } from './buckets/own-buckets.ts';
import { openContext, requireBucketName } from './contexts.ts';
import { handlePreflight, withBucketCors } from './cors.ts';
import { hasIgnoredBody, readDocument } from './documents.ts';
import { errorResponse, S3Error } from './errors.ts';
import { aclInHeaders, isPublicObject } from './grants.ts';
import type { Route, S3Request } from './request.ts';
import { findRoute, ROUTES } from './routes.ts';
import { bucketInHost, parseTarget, type Target } from './target.ts';
import { ENCRYPTION_ALGORITHM, ENCRYPTION_HEADER, notImplemented, refuseUnsupported } from './unsupported.ts';

type RequestHead = Pick<HttpRequest, 'method' | 'url' | 'headers'>;

/** The first path segments of Swift and Pithos. Only a signed request can name such a bucket. */
const SWIFT_PATH = /^\/(v1|auth|info|healthcheck)?([/?]|$)/;
const SIGNED_QUERY = /[?&](X-Amz-Credential|X-Amz-Signature|AWSAccessKeyId)=/;
/** Matches the account in the access key of either signature version, in a header or a query. */
const CLAIMED_ACCOUNT = /(?:Credential=|AWSAccessKeyId=|^AWS )([\w.-]+)(?:~|%7E)/i;

const MAX_IGNORED_BYTES = 64 << 10;

/** The metric label of each route, such as `s3_put_object`. */
const LABELS = new Map(ROUTES.map((route) => [route, `s3${route.operation.replace(/[A-Z]/g, '_$&').toLowerCase()}`]));

export interface S3Options {
  /** The host name below which each bucket has its own, in lower case. */
  readonly domain: string | null;
  /** The value of `x-amz-id-2`. */
  readonly hostId?: string;
}

export class S3 implements http.ProtocolHandler {
  private readonly core: core.ObjectCore;
  private readonly domain: string | null;
  private readonly hostHeaders: Readonly<Record<string, string>>;
  private readonly ownBuckets: OwnBuckets;

  constructor(objectCore: core.ObjectCore, { domain, hostId }: S3Options) {
    this.core = objectCore;
    this.domain = domain;
    this.hostHeaders = hostId === undefined ? {} : { 'x-amz-id-2': hostId };
    this.ownBuckets = new OwnBuckets(objectCore.clock);
  }

  /** Whether the request is for S3 rather than for Swift, which shares the port. */
  accepts({ url, headers }: RequestHead): boolean {
    if (firstHeader(headers, 'authorization')?.startsWith('AWS') || SIGNED_QUERY.test(url)) return true;
    if (headers['x-auth-token'] !== undefined || headers['x-storage-token'] !== undefined) return false;
    return !SWIFT_PATH.test(url) || bucketInHost(headers, this.domain) !== null;
  }

  classify(request: RequestHead) {
    const { method, url, headers } = request;
    // All anonymous requests together have one share of the connections.
    const account = CLAIMED_ACCOUNT.exec(firstHeader(headers, 'authorization') ?? url)?.[1] ?? '/';
    try {
      const route = findRoute(method, parseTarget(request, this.domain), headers);
      return { account, operation: (route && LABELS.get(route)) ?? 'other' };
    } catch (error) {
      if (error instanceof S3Error) return { account, operation: 'other' };
      throw error;
    }
  }

  async handle(received: HttpRequest): Promise<HttpResponse> {
    const requestId = `tx${randomUUID().replaceAll('-', '')}`;
    const objectCore = core.coreForRequest(this.core, received.keepAlive);
    let target: Target | undefined;
    let request: S3Request | undefined;
    let response: HttpResponse;
    try {
      target = parseTarget(received, this.domain);
      if (received.method === 'OPTIONS') response = await handlePreflight(received, objectCore, target.bucket);
      else {
        request = await this.parse(objectCore, received, target, requestId);
        response = await dispatch(request);
      }
      if (received.method === 'GET') response = await http.prefetch(response);
    } catch (error) {
      response = errorResponse(error, requestId);
    }
    const identity = request?.identity ?? null;
    if (received.method === 'OPTIONS') response = withCors(response);
    else if (target !== undefined && received.headers.origin !== undefined)
      response = await withBucketCors(response, received, objectCore, { bucket: target.bucket, identity });
    return {
      user: identity ? `${identity.account}:${identity.user}` : null,
      keyName: identity?.keyName,
      ...response,
      requestId,
      headers: {
        ...browserHeaders(received.method),
        ...response.headers,
        ...this.hostHeaders,
        'x-amz-request-id': requestId,
      },
    };
  }

  private async parse(
    objectCore: core.ObjectCore,
    request: HttpRequest,
    target: Target,
    requestId: string,
  ): Promise<S3Request> {
    const authenticated = await authenticate(request, target, this.core, this.domain);
    core.chargeTo(objectCore, authenticated.identity?.account);
    return { ...request, ...target, ...authenticated, core: objectCore, ownBuckets: this.ownBuckets, requestId };
  }
}

async function dispatch(request: S3Request): Promise<HttpResponse> {
  const route = findRoute(request.method, request, request.headers);
  if (route === undefined) throw unknownRequest(request);
  refuseUnsupported(request, route);
  // A request that differs from the signed one must change nothing.
  if (hasIgnoredBody(request)) await readDocument(request, MAX_IGNORED_BYTES);
  const response = await runRoute(request, route);
  if (!route.reportsEncryption || !request.core.data.isEncrypted || response.status >= 400) return response;
  return { ...response, headers: { ...response.headers, [ENCRYPTION_HEADER]: ENCRYPTION_ALGORITHM } };
}

async function runRoute(request: S3Request, route: Route): Promise<HttpResponse> {
  if (route.action === null) return route.handle(request);
  // The level of the route says which names the resource has.
  const handle = route.handle as Extract<Route, { level: 'service' }>['handle'];
  const context = await openContext(request, route);
  if (publishesObject(request, route.permission)) await requireBucketName(context);
  return handle(request, context);
}

/** The parts of a multipart upload have no ACL. */
function publishesObject(request: S3Request, permission: core.Permission): boolean {
  const mayHaveAcl = request.headers['x-amz-acl'] ?? request.headers['x-amz-grant-read'];
  if (mayHaveAcl === undefined || permission !== 's3:PutObject' || request.query.has('uploadId')) return false;
  return isPublicObject(aclInHeaders(request));
}

function unknownRequest({ method, query }: S3Request): S3Error {
  const [subresource] = query.keys();
  return subresource === undefined ? new S3Error('MethodNotAllowed') : notImplemented(`${method} ?${subresource}`);
}
