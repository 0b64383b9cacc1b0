/** Restores accounts and their users. `registry/accounts/accounts.ts` explains the identity of an account. */

import type { Output } from '../../api/admin.ts';
import type { RestoredSetting } from '../../api/backups/site-state.ts';
import type { AdminHandlers, Input } from '../../api/handlers.ts';
import { REVOKED_HASH } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { s3KeyMaskFor } from '../../objects/control-process.ts';
import { commandBatches, type User } from '../../registry/index.ts';
import type { AccountOptions } from '../accounts/handlers.ts';
import { identifyAccounts } from '../accounts/identities.ts';
import { AccountRemoval } from '../accounts/removal.ts';
import { newLinkId } from '../accounts/sso-links.ts';
import { ensureS3Secret, newSecret } from '../accounts/users.ts';

type AccountRequest = Input<'restoreAccounts'>['body']['accounts'][number];
type SiteUser = Input<'restoreUsers'>['body']['secrets']['users'][number];
type UserWithKeys = Omit<SiteUser, 'sso'>;
type AccountResult = Output<'restoreAccounts'>[number];

export function accountRestoreHandlers(cluster: ClusterAccess, { files, gatewayStarted }: AccountOptions) {
  const { registry } = cluster;
  const removal = new AccountRemoval(cluster, files);
  async function restoreAccount({ name, accountId, reuse }: AccountRequest, dryRun: boolean): Promise<AccountResult> {
    const result = {
      kind: 'account',
      name,
      problem: null,
      accountId: null,
      isReserved: false,
      isReused: false,
    } as const;
    const present = registry.account(name);
    if (present?.accountId === accountId)
      return { ...result, state: 'present', accountId, isReserved: present.reserved === true };
    if (await removal.isVacant(name)) {
      if (dryRun) return { ...result, state: 'planned', isReserved: true };
      await removal.prepareVacant(name);
      await cluster.propose({ type: 'reserveAccount', name, accountId, replaces: present?.accountId ?? null });
      return { ...result, state: 'restored', accountId, isReserved: true };
    }
    if (reuse && !dryRun) await identifyAccounts(cluster, [name]);
    const presentId = registry.account(name)?.accountId ?? null;
    if (reuse && (dryRun || presentId !== null))
      return { ...result, state: 'present', accountId: presentId, isReused: true };
    const problem = `the name may belong to another tenant now; if it is the same one, add --reuse ${name}`;
    return { ...result, state: 'conflict', problem };
  }
  async function wasResetSince(account: string, time: string | undefined): Promise<boolean> {
    // A request would create the index.
    if (time === undefined || registry.table() === null) return false;
    const found = await files('look', { account, container: null, name: null });
    return (found.account?.accessResetAtMs ?? -1) >= Date.parse(time);
  }
  return {
    async restoreAccounts({ body: { accounts, dryRun } }) {
      await cluster.barrier();
      const results: AccountResult[] = [];
      for (const account of accounts) results.push(await restoreAccount(account, dryRun));
      await cluster.barrier();
      return results;
    },
    async restoreUsers({ body: { name, accountId, secrets, isLast, backupAt, dryRun } }) {
      await cluster.barrier();
      const wasReset = await wasResetSince(name, backupAt);
      const losesKeys = ({ role }: UserWithKeys) => wasReset && role !== 'operator';
      const results = secrets.users.map((user): RestoredSetting & { isReset?: boolean } => {
        const state = registry.user(name, user.name) ? 'present' : dryRun ? 'planned' : 'restored';
        const holder = state !== 'present' && user.sso && registry.linkedUser(user.sso);
        return {
          kind: 'user',
          name: `${name}:${user.name}`,
          state,
          problem: holder
            ? `without single sign-on: its person has the user ${holder.account}:${holder.name} now`
            : null,
          ...(losesKeys(user) && { isReset: true }),
        };
      });
      if (dryRun) return results;
      const s3Secret = await ensureS3Secret(cluster);
      const users = secrets.users.map((user) => storedUserOf(user, s3Secret, losesKeys(user)));
      const tokenSecret = secrets.tokenSecret ?? newSecret();
      // Even without users, the command checks that the name has not passed to another tenant.
      const batches = users.length === 0 ? [[]] : commandBatches(users);
      for (const batch of batches) {
        const fields = { name, accountId, users: batch, tokenSecret, isLast: isLast && batch === batches.at(-1) };
        await cluster.propose({ type: 'addRestoredUsers', ...fields });
      }
      await gatewayStarted?.();
      return results;
    },
  } satisfies Partial<AdminHandlers>;
}

export function storedUserOf({ sso, ...user }: SiteUser, s3Secret: string, losesKeys = false): User {
  return {
    ...(losesKeys ? withoutKeys(user) : withS3Masks(user, s3Secret)),
    ...(sso && { sso: { id: newLinkId(), ...sso } }),
  };
}

function withoutKeys({ s3SecretKey: _secret, keys: _keys, ...user }: UserWithKeys): User {
  return { ...user, keyHash: REVOKED_HASH };
}

/** Returns the record with which each key of a user keeps its S3 secret key in this cluster. */
function withS3Masks({ s3SecretKey, keys, ...user }: UserWithKeys, s3Secret: string): User {
  const named = keys?.map(({ s3SecretKey, ...key }) =>
    s3SecretKey === null ? key : { ...key, s3KeyMask: s3KeyMaskFor(s3Secret, user, s3SecretKey, key) },
  );
  return {
    ...user,
    ...(s3SecretKey !== null && { s3KeyMask: s3KeyMaskFor(s3Secret, user, s3SecretKey) }),
    ...(named && { keys: named }),
  };
}
