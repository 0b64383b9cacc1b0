/**
 * The buckets of an `operator` token. The role has no access to objects, except to those in the buckets that an admin
 * has listed at the token's creation.
 */
import type { Input } from '../../api/handlers.ts';
import { type BucketRights, NO_BUCKET_RIGHTS } from '../../api/roles.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { Registry, Token } from '../../registry/index.ts';
import { identifyAccounts } from '../accounts/identities.ts';
import { SNAPSHOTS_BUCKET } from '../accounts/snapshots.ts';

/** Returns the fields of a new token's record. Each bucket is bound to the present tenant of its account. */
export async function bindBuckets(
  cluster: ClusterAccess,
  { role, buckets: paths = [], mayPublish }: Input<'createToken'>['body'],
): Promise<Pick<Token, 'buckets' | 'mayPublish'>> {
  const { registry } = cluster;
  const invalid = (message: string, hint: string) => new ArchipelagoError('invalid-argument', message, { hint });
  if (paths.length === 0) {
    if (mayPublish) throw invalid('a token can publish only in its buckets', 'list one with --bucket /ACCOUNT/BUCKET');
    return {};
  }
  if (role !== 'operator')
    throw invalid(
      "only a token with the role 'operator' has buckets",
      'an admin may use all buckets, and a reader none',
    );
  const listed = [...new Set(paths)].sort().map((path) => {
    const [, account = '', bucket = ''] = path.split('/');
    if (bucket === SNAPSHOTS_BUCKET)
      throw invalid(`the bucket ${path} cannot be listed for a token`, 'a snapshot is cloned by its own name');
    return { account, bucket };
  });
  const accounts = [...new Set(listed.map(({ account }) => account))];
  const unknown = (account: string) =>
    new ArchipelagoError('not-found', `account '${account}' has no user`, {
      hint: `create it first, with \`archipelago account create ${account}\``,
    });
  for (const account of accounts) if (!registry.hasUsers(account)) throw unknown(account);
  await identifyAccounts(cluster, accounts);
  const buckets = listed.map(({ account, bucket }) => {
    // A purge may have come in between.
    const identity = registry.account(account);
    if (identity === null) throw unknown(account);
    return { account, accountId: identity.accountId, bucket };
  });
  return { buckets, ...(mayPublish && { mayPublish }) };
}

/** A token that has been removed is null, and has no rights. */
export function bucketRightsOf(registry: Pick<Registry, 'account'>, token: Token | null): BucketRights {
  if (token?.buckets === undefined) return NO_BUCKET_RIGHTS;
  const rights = { buckets: [] as string[], endedBuckets: [] as string[], mayPublish: token.mayPublish === true };
  for (const { account, accountId, bucket } of token.buckets) {
    const isSameTenant = registry.account(account)?.accountId === accountId;
    (isSameTenant ? rights.buckets : rights.endedBuckets).push(`/${account}/${bucket}`);
  }
  return rights;
}
