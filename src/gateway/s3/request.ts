/** An authenticated S3 request, and the declaration of an operation that handles it. */
import type * as core from '../../objects/index.ts';
import { firstHeader, type HttpRequest, type HttpResponse } from '../object-http/exchange.ts';
import type { Authenticated } from './authenticate.ts';
import type { OwnBuckets } from './buckets/own-buckets.ts';
import type { Target } from './target.ts';

/** `headers` include the `x-amz-*` parameters of the query, where presigned URLs carry them. */
export interface S3Request extends Omit<HttpRequest, 'body'>, Target, Authenticated {
  readonly core: core.ObjectCore;
  readonly ownBuckets: OwnBuckets;
  readonly requestId: string;
}

export const headerOf = ({ headers }: Pick<S3Request, 'headers'>, name: string): string | undefined =>
  firstHeader(headers, name);

export const empty = (status: number, headers: HttpResponse['headers'] = {}): HttpResponse => ({ status, headers });

/** The fields that select a route. A request must match all of them. */
interface Selector {
  /** The name in the S3 API, such as `PutObjectTagging`. */
  readonly operation: string;
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE' | 'OPTIONS';
  /** The query parameter that selects this operation, such as `tagging`. */
  readonly subresource?: string;
  /** The header that selects this operation, such as `x-amz-copy-source`. */
  readonly header?: string;
  /** The other query parameters that the operation implements, or all. Any further one is refused. */
  readonly parameters?: readonly string[] | 'any';
  /** The change implements `If-Match` and `If-None-Match`. */
  readonly isConditional?: true;
  /** On an encrypted store, a success has `x-amz-server-side-encryption`, and a change accepts that header. */
  readonly reportsEncryption?: true;
}

/** What the router authorizes before it calls the handler. */
export interface RouteAccess {
  readonly action: core.RequestContext['action'];
  readonly permission: core.Permission;
  /** Replaces `permission` if the request has a `versionId`. */
  readonly versionPermission?: core.Permission;
  /** The bucket is in the caller's account, even if another account has claimed its name. */
  readonly isInOwnAccount?: true;
  /** See `openRequest`. */
  mayDefer?(request: S3Request): boolean;
}

interface AuthorizedRoute<Level, Context> extends Selector, RouteAccess {
  readonly level: Level;
  handle(request: S3Request, context: Context): Promise<HttpResponse>;
}

/** The handler authorizes the request by itself, for example because the credentials are in the body. */
interface OpenRoute extends Selector {
  readonly level: 'bucket' | 'object';
  readonly action: null;
  handle(request: S3Request): Promise<HttpResponse>;
}

export type Route =
  | AuthorizedRoute<'service', core.RequestContext>
  | AuthorizedRoute<'bucket', core.ContainerContext>
  | AuthorizedRoute<'object', core.ObjectContext>
  | OpenRoute;

/** Types the handlers of a feature's routes. */
export const objectRoutes = (
  routes: readonly Omit<AuthorizedRoute<'object', core.ObjectContext>, 'level'>[],
): Route[] => routes.map((route) => ({ ...route, level: 'object' }));

export const bucketRoutes = (
  routes: readonly Omit<AuthorizedRoute<'bucket', core.ContainerContext>, 'level'>[],
): Route[] => routes.map((route) => ({ ...route, level: 'bucket' }));
