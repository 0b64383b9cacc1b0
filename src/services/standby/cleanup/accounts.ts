/**
 * Decides which restored accounts a following standby empties. Users have no trash, so they go only if they are
 * unchanged, and a site backup of their source has each of them.
 */
import { ArchipelagoError } from '../../../base/index.ts';
import type { ClusterAccess } from '../../../cluster/cluster-access.ts';
import { type BucketIdentity, bucketsOf } from '../../../objects/control-process.ts';
import { digestOfUsers, type User } from '../../../registry/index.ts';
import type { AccountOptions } from '../../accounts/handlers.ts';
import { endAccess } from '../../accounts/users.ts';
import { copyOf } from '../../site/copies.ts';
import { isUnchangedCopy } from '../../site/older-users.ts';
import { BucketCleanup, type BucketCleanupOptions, type CopiedBucket } from './buckets.ts';
import type { Removal } from './removals.ts';
import type { TargetChecks } from './target.ts';

export type AccountCleanupOptions = AccountOptions & BucketCleanupOptions & { readonly target: TargetChecks };

interface CopiedAccount {
  readonly name: string;
  readonly accountId: string;
  readonly copyAtMs: number;
}

export class AccountCleanup {
  private readonly cluster: ClusterAccess;
  private readonly options: AccountCleanupOptions;
  private hasRemovedUsers = false;

  constructor(cluster: ClusterAccess, options: AccountCleanupOptions) {
    this.cluster = cluster;
    this.options = options;
  }

  async assess(): Promise<Removal[]> {
    const { registry } = this.cluster;
    const accounts = registry.accounts().flatMap(({ name, accountId }) => {
      const copy = copyOf(registry, name);
      return copy?.clusterId === this.options.sourceId ? { name, accountId, copyAtMs: Date.parse(copy.backupAt) } : [];
    });
    accounts.sort((a, b) => (a.name < b.name ? -1 : 1));
    const buckets: CopiedBucket[] = [];
    for (const { name, copyAtMs } of accounts)
      for await (const bucket of this.bucketsOf(name)) buckets.push({ ...bucket, copyAtMs });
    const verdicts = Map.groupBy(await new BucketCleanup(this.options).assess(buckets), ({ account }) => account);
    const removals: Removal[] = [];
    for (const account of accounts) {
      const own = verdicts.get(account.name) ?? [];
      for (const { removal } of own) if (removal !== undefined) removals.push(removal);
      removals.push(
        ...(await this.assessUsers(
          account,
          own.some(({ stays }) => stays),
        )),
      );
    }
    return removals;
  }

  /** Waits until the keys of the removed users have stopped working. */
  async finish(): Promise<void> {
    if (this.hasRemovedUsers) await endAccess(this.cluster, this.options, {});
  }

  private async *bucketsOf(account: string): AsyncGenerator<BucketIdentity> {
    // A request would create the index.
    if (this.cluster.registry.table() !== null) yield* bucketsOf(this.options.files, account);
  }

  private async findObstacle(users: readonly User[], { accountId, copyAtMs }: CopiedAccount): Promise<string | null> {
    const changed = users.find((user) => !isUnchangedCopy(user, copyAtMs));
    if (changed) return `its user ${changed.name} was added or changed here`;
    for (const { name } of users)
      if (!(await this.options.target.hasUser(accountId, name)))
        return `no backup of its user ${name} was found in the target, so it may be the last copy`;
    return null;
  }

  private async assessUsers(copied: CopiedAccount, keepsBuckets: boolean): Promise<Removal[]> {
    const account = copied.name;
    const users = this.cluster.registry.usersOf(account);
    if (users.length === 0) return [];
    const reason = (await this.findObstacle(users, copied)) ?? (keepsBuckets ? 'some of its buckets stay' : null);
    const item = {
      key: `account:${account}`,
      kind: 'account',
      name: account,
      origin: 'restored',
      reason,
      bytes: null,
    } as const;
    if (reason !== null) return [{ item: { ...item, state: 'spared' } }];
    const remove = async () => {
      for await (const _ of this.bucketsOf(account)) throw new ArchipelagoError('conflict', 'some of its buckets stay');
      await this.cluster.propose({ type: 'removeRestoredUsers', name: account, expected: digestOfUsers(users) });
      this.hasRemovedUsers = true;
    };
    return [{ item: { ...item, state: 'planned' }, remove }];
  }
}
