/**
 * The accounts that an earlier restore from the same cluster has filled. Each has the time of that backup in the
 * registry. It advances only once the account has been compared with a newer one, and nothing older remains.
 *
 * A site that was rebuilt has a new cluster id, and **inherits** the copies of its tenants. Their users and grants are
 * compared as usual. Their objects keep the marks of the first cluster and are never removed, because the new one may
 * not have restored them.
 */
import type { Output } from '../../api/admin.ts';
import type { SiteCopies } from '../../api/backups/copies.ts';
import { MAX_SITE_BATCH, type RestoredSetting } from '../../api/backups/site-state.ts';
import { batchesOf } from '../../base/index.ts';
import type { CopyOptions } from '../../objects/index.ts';
import type { ClusterContext } from '../context.ts';
import { BATCH_WITH_KEYS, type SiteUser } from './keys.ts';

export type Tenant = Output<'restoreAccounts'>[number];

export interface OlderAccountOptions {
  /** The backed-up cluster, and the time of its catalog. */
  readonly clusterId: string;
  readonly backupAt: string;
  readonly replaces: boolean;
  readonly dryRun: boolean;
}

export class OlderAccounts {
  private readonly options: OlderAccountOptions;
  private readonly context: ClusterContext;
  private readonly copyTimes: Map<string, string>;
  private readonly copies: SiteCopies['accounts'];

  constructor({ accounts }: SiteCopies, options: OlderAccountOptions, context: ClusterContext) {
    this.options = options;
    this.context = context;
    this.copies = accounts;
    const own = accounts.filter(({ clusterId }) => clusterId === options.clusterId);
    this.copyTimes = new Map(own.map(({ name, backupAt }) => [name, backupAt]));
  }

  /** `names` are the accounts that have the same tenant here and in the backup, where they have users. */
  inherit(names: ReadonlySet<string>): void {
    for (const { name, backupAt } of this.copies) if (names.has(name)) this.copyTimes.set(name, backupAt);
  }

  /** Returns the time of the earlier backup, if the account was restored from one. */
  outdatedSince(name: string): string | null {
    const copyAt = this.copyTimes.get(name);
    return copyAt !== undefined && copyAt < this.options.backupAt ? copyAt : null;
  }

  /** Returns the outdated accounts that the source has removed. */
  findRemoved(backedUp: ReadonlyMap<string, string>): string[] {
    return [...this.copyTimes.keys()].filter((name) => !backedUp.has(name) && this.outdatedSince(name) !== null);
  }

  /** Records the accounts that the restore fills. With `isSettled`, none of them is outdated any more. */
  async mark(tenants: Iterable<Tenant>, isSettled: boolean): Promise<void> {
    const { clusterId, dryRun } = this.options;
    if (dryRun) return;
    const marks = [...tenants].flatMap(({ name, accountId, isReserved }) => {
      const copyAt = this.copyTimes.get(name);
      const isWanted = isSettled ? this.outdatedSince(name) !== null : isReserved || copyAt !== undefined;
      const backupAt = (!isSettled && copyAt) || this.options.backupAt;
      return isWanted && accountId !== null ? { name, accountId, clusterId, backupAt } : [];
    });
    for (const accounts of batchesOf(marks, MAX_SITE_BATCH))
      await this.context.client.request('markAccountCopies', { body: { accounts } });
  }

  /** The objects of an account that has a later backup are not older. */
  objectOptions(accounts: readonly string[]): CopyOptions {
    const { clusterId, backupAt, replaces } = this.options;
    const outdatedAccounts = accounts.filter((name) => this.outdatedSince(name) !== null);
    const isLater = (name: string) => (this.copyTimes.get(name) ?? '') > backupAt;
    const comparedAccounts = accounts.filter((name) => !isLater(name));
    const copyTimesMs = Array.from(this.copyTimes, ([name, time]) => [name, Date.parse(time)] as const);
    return { clusterId, comparedAccounts, outdatedAccounts, copyTimesMs, replacesOlder: replaces };
  }

  /** Returns the present users that are older than `users`, which are all that the backup has of the account. */
  async updateUsers(account: string, users: readonly SiteUser[]): Promise<RestoredSetting[]> {
    const { client, signal } = this.context;
    const { replaces, dryRun } = this.options;
    const common = { account, copyAt: this.outdatedSince(account), replaces, dryRun };
    const bodies = [
      ...Array.from(batchesOf(users, BATCH_WITH_KEYS), (batch) => ({ ...common, users: batch })),
      ...(common.copyAt === null ? [] : [{ ...common, users: [], allNames: users.map(({ name }) => name) }]),
    ];
    const results: RestoredSetting[] = [];
    for (const body of bodies) results.push(...(await client.request('updateOlderUsers', { body }, { signal })));
    return results;
  }

  updateTokens(tokenIds: string[]): Promise<RestoredSetting[]> {
    const { client, signal } = this.context;
    const { backupAt, replaces, dryRun } = this.options;
    return client.request('updateOlderTokens', { body: { backupAt, tokenIds, replaces, dryRun } }, { signal });
  }
}
