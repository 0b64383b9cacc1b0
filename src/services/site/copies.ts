/** The handlers for what earlier restores have left. */
import type { RestoredSetting } from '../../api/backups/site-state.ts';
import type { AdminHandlers, Input } from '../../api/handlers.ts';
import { ArchipelagoError, REPLACED_LABEL } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { saveBackup } from '../../cluster/revocations.ts';
import { type AccountCopy, commandBatches, digestOfUsers, type Registry, type User } from '../../registry/index.ts';
import type { AccountOptions } from '../accounts/handlers.ts';
import { endAccess, ensureS3Secret } from '../accounts/users.ts';
import { renameVolume } from '../volumes/renaming.ts';
import { setAside } from '../volumes/setting-aside.ts';
import { storedUserOf } from './accounts.ts';
import { mergeUser } from './older-users.ts';

/** Returns the backup from which an account was restored. Version 0.6.0 recorded only its last site restore. */
export function copyOf(registry: Registry, name: string): AccountCopy | null {
  const { siteRestore } = registry;
  const account = registry.account(name);
  if (account?.copy !== undefined || account === null || siteRestore === null) return account?.copy ?? null;
  const [oldest] = registry.usersOf(name).toSorted((a, b) => a.changedAtMs - b.changedAtMs);
  // Only a restore gives a user a mask.
  return oldest?.s3KeyMask === undefined ? null : { clusterId: siteRestore.clusterId, backupAt: siteRestore.startedAt };
}

export function copyHandlers(cluster: ClusterAccess, options: AccountOptions) {
  const { registry } = cluster;
  return {
    async describeCopies() {
      await cluster.barrier();
      const accounts = registry.accounts().flatMap(({ name }) => {
        const copy = copyOf(registry, name);
        return copy === null ? [] : { name, ...copy };
      });
      return { accounts, awaitsConfirmation: registry.siteRestore?.isConfirmed === false };
    },
    async markAccountCopies({ body }) {
      const marks = body.accounts.map(({ name, accountId, ...copy }) => ({ name, accountId, copy }));
      for (const accounts of commandBatches(marks)) await cluster.propose({ type: 'markAccountCopies', accounts });
      return { count: marks.length };
    },
    updateOlderUsers: ({ body }) => updateUsers(cluster, options, body),
    updateOlderTokens: ({ body }) => updateTokens(cluster, options, body),
    setAsideCopy: ({ body }) => setAsideCopy(cluster, body),
  } satisfies Partial<AdminHandlers>;
}

const OWN_USER = 'the backup lacks it, but it was added or changed in this cluster, and keeps its keys';

async function updateUsers(
  cluster: ClusterAccess,
  options: AccountOptions,
  { account, copyAt, users, allNames, replaces, dryRun }: Input<'updateOlderUsers'>['body'],
): Promise<RestoredSetting[]> {
  const { registry } = cluster;
  await cluster.barrier();
  const isApplied = replaces && !dryRun;
  // The masks do not matter to a comparison.
  const s3Secret = isApplied ? await ensureS3Secret(cluster) : (registry.s3Secret ?? '');
  const backedUp = new Map(users.map((user) => [user.name, storedUserOf(user, s3Secret)]));
  const names = allNames && new Set(allNames);
  const results: RestoredSetting[] = [];
  for (const present of registry.usersOf(account)) {
    const counterpart: User | null = backedUp.get(present.name) ?? null;
    if (counterpart === null && names?.has(present.name) !== false) continue;
    const user = mergeUser(present, counterpart, copyAt === null ? null : Date.parse(copyAt));
    const expected = digestOfUsers([present]);
    const name = `${account}:${present.name}`;
    if (counterpart === null && user === present)
      results.push({ kind: 'user', name, state: 'skipped', problem: OWN_USER });
    if (digestOfUsers([user]) === expected) continue;
    if (isApplied) await cluster.propose({ type: 'replaceRestoredUser', user, expected });
    const [cause, remedy, outcome] =
      counterpart === null
        ? ['the source has removed it', 'revokes its keys', 'it loses its keys']
        : ['the source has changed its keys or its access', 'updates it', 'it gets those changes'];
    const problem = replaces ? `${cause}, so ${outcome}` : `it is an older copy: ${cause}; --replace-older ${remedy}`;
    results.push({ kind: 'user', name, state: stateOf(replaces, dryRun), problem });
  }
  if (isApplied && results.length > 0) await endAccess(cluster, options, {});
  return results;
}

async function updateTokens(
  cluster: ClusterAccess,
  options: AccountOptions,
  { backupAt, tokenIds, replaces, dryRun }: Input<'updateOlderTokens'>['body'],
): Promise<RestoredSetting[]> {
  const { registry } = cluster;
  await cluster.barrier();
  const revoked = (registry.siteRestore?.tokenIds ?? [])
    .flatMap((tokenId) => (tokenIds.includes(tokenId) ? [] : (registry.token(tokenId) ?? [])))
    .filter(({ createdAtMs }) => createdAtMs < Date.parse(backupAt));
  if (replaces && !dryRun && revoked.length > 0) {
    for (const { tokenId } of revoked) await cluster.propose({ type: 'removeToken', tokenId });
    await Promise.all([saveBackup(cluster, options), cluster.settle()]);
  }
  const cause = 'an earlier restore has returned it, but this backup lacks it';
  const remedy = !replaces
    ? '; --replace-older revokes it'
    : dryRun
      ? ', so it would be revoked'
      : ', so it was revoked';
  return revoked.map(({ name }) => ({
    kind: 'token',
    name,
    state: replaces ? 'skipped' : 'conflict',
    problem: cause + remedy,
  }));
}

const stateOf = (replaces: boolean, dryRun: boolean) => (!replaces ? 'conflict' : dryRun ? 'planned' : 'restored');

async function setAsideCopy(cluster: ClusterAccess, { id, name, successor }: Input<'setAsideCopy'>['body']) {
  const record = await cluster.find(`id:${id}`);
  if (record.restoredFrom === undefined)
    throw new ArchipelagoError('invalid-argument', `${record.kind} '${record.name}' was not restored from a backup`);
  if (record.kind === 'volume') return { name: (await setAside(cluster, record, name, successor)).name };
  // The label comes last, because a repeated restore skips the snapshots that have it.
  if (name !== record.name) await renameVolume(cluster, `id:${id}`, name);
  await cluster.propose({ type: 'label', id: record.id, labels: { [REPLACED_LABEL]: successor.handle } });
  return { name };
}
