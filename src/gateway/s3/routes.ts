/** All S3 operations, and the choice between them. */

import type { HttpRequest } from '../object-http/exchange.ts';
import { ACL_ROUTES } from './acls.ts';
import { BUCKET_ROUTES } from './buckets/buckets.ts';
import { BUCKET_ENCRYPTION_ROUTES } from './buckets/encryption.ts';
import { LISTING_ROUTES } from './buckets/listings.ts';
import { MULTI_DELETE_ROUTES } from './buckets/multi-delete.ts';
import { BUCKET_TAG_ROUTES } from './buckets/tagging.ts';
import { COPY_ROUTES } from './copies.ts';
import { CORS_ROUTES } from './cors.ts';
import { DOWNLOAD_ROUTES } from './downloads.ts';
import { FORM_ROUTES } from './forms/post-object.ts';
import { LIFECYCLE_ROUTES } from './lifecycle.ts';
import { LOCK_ROUTES } from './locks.ts';
import { MULTIPART_ROUTES } from './multipart/routes.ts';
import { OBJECT_TAG_ROUTES } from './object-tags.ts';
import { OBJECT_ROUTES } from './objects.ts';
import { POLICY_ROUTES } from './policies.ts';
import type { Route } from './request.ts';
import type { Target } from './target.ts';

export const ROUTES: readonly Route[] = [
  // One line for each feature.
  ACL_ROUTES,
  BUCKET_ENCRYPTION_ROUTES,
  BUCKET_ROUTES,
  BUCKET_TAG_ROUTES,
  COPY_ROUTES,
  CORS_ROUTES,
  DOWNLOAD_ROUTES,
  FORM_ROUTES,
  LIFECYCLE_ROUTES,
  LISTING_ROUTES,
  MULTI_DELETE_ROUTES,
  MULTIPART_ROUTES,
  LOCK_ROUTES,
  OBJECT_ROUTES,
  OBJECT_TAG_ROUTES,
  POLICY_ROUTES,
].flat();

const specificity = ({ subresource, header }: Route) => (subresource ? 2 : 0) + (header ? 1 : 0);
const CANDIDATES = Map.groupBy(
  ROUTES.toSorted((a, b) => specificity(b) - specificity(a)),
  ({ level, method }) => `${method} ${level}`,
);

/** Returns the most specific route. The caller must still refuse the parameters that the route does not implement. */
export function findRoute(method: string, { bucket, key, query }: Target, headers: HttpRequest['headers']) {
  const level = bucket === null ? 'service' : key === null ? 'bucket' : 'object';
  return CANDIDATES.get(`${method} ${level}`)?.find(
    ({ subresource, header }) =>
      (subresource === undefined || query.has(subresource)) && (header === undefined || headers[header] !== undefined),
  );
}
