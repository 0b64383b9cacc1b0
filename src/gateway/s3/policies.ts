/** Bucket policies. The object core parses them, because every protocol obeys them. */
import { isUtf8 } from 'node:buffer';
import * as core from '../../objects/index.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { requireBucketName } from './contexts.ts';
import { readDocument } from './documents.ts';
import { S3Error } from './errors.ts';
import { bucketRoutes, empty, type S3Request } from './request.ts';
import { xmlResponse } from './xml-output.ts';

const POLICY = { subresource: 'policy', action: 'administer' } as const;

export const POLICY_ROUTES = bucketRoutes([
  { ...POLICY, operation: 'GetBucketPolicy', method: 'GET', permission: 's3:GetBucketPolicy', handle: getPolicy },
  { ...POLICY, operation: 'PutBucketPolicy', method: 'PUT', permission: 's3:PutBucketPolicy', handle: putPolicy },
  {
    ...POLICY,
    operation: 'DeleteBucketPolicy',
    method: 'DELETE',
    permission: 's3:DeleteBucketPolicy',
    handle: (_request, context) => core.putConfiguration(context, 'policy', null).then(() => empty(204)),
  },
  {
    operation: 'GetBucketPolicyStatus',
    method: 'GET',
    subresource: 'policyStatus',
    action: 'administer',
    permission: 's3:GetBucketPolicyStatus',
    handle: async (_request, context) => xmlResponse('PolicyStatus', { IsPublic: core.isPublicBucket(context) }),
  },
]);

async function getPolicy(_request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const body = await core.getConfiguration(context, 'policy');
  if (body === null) throw new S3Error('NoSuchBucketPolicy');
  return { status: 200, headers: { 'content-type': 'application/json' }, body };
}

async function putPolicy(request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const document = await readDocument(request, core.POLICY_LIMITS.bytes);
  if (!isUtf8(document)) throw new S3Error('MalformedPolicy', 'A policy must be UTF-8.');
  await core.confirmAuthorized(context);
  const text = document.toString().replace(/^\ufeff/, '');
  try {
    if (!context.found.container?.hasClaim && (await core.addsForeignPrincipals(context, text)))
      await requireBucketName(context);
    await core.putPolicy(context, text);
  } catch (error) {
    throw error instanceof core.InvalidPolicy ? new S3Error('MalformedPolicy', error.message) : error;
  }
  return empty(204);
}
