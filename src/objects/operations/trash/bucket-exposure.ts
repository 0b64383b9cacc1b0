/**
 * Applies `readers/bucket-readers.ts` to a restore. It needs no step of the index: an ACL or a policy that changes
 * during the request counts as changed after it.
 */
import { addsBucketReader } from '../../readers/bucket-readers.ts';
import type { RestorableVersion } from '../../trash/calls.ts';
import type { ObjectContext } from '../objects.ts';

/** The context is the `versionContext` of the row, and `to` is the name that it would get. */
export async function gainsBucketReader(context: ObjectContext, { bucketReaders }: RestorableVersion, to: string) {
  const { core, principal, resource, found, wallMs } = context;
  if (bucketReaders === undefined) return false;
  const bucket = {
    ...{ account: resource.account, container: resource.container, wallMs, hasAdminShares: true },
    ...{ accountHeaders: {}, containerHeaders: found.container?.headers ?? {}, policy: found.policy },
    policyRevision: found.container?.configurations?.policy,
  };
  if (!addsBucketReader(bucketReaders, bucket, to, found.object?.attributes)) return false;
  // Below that level no marker has a record, and each restore in a public bucket would be skipped.
  return core.authentication.supports(principal.identity, 'unaskedReaders');
}
