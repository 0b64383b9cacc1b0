/**
 * Handles the data of an account whose last user was removed. It is either purged, or passed to a new user who
 * explicitly reuses the account name.
 */

import type { PurgeView } from '../../api/admin.ts';
import { ACCOUNT_LABEL, ArchipelagoError, pause, plural, retryUntil } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import {
  type AccountRecord,
  type DeleteTarget,
  type Headers,
  type IndexCaller,
  numberOf,
  objectsIn,
  PROJECT_ID,
  REMOVED_AT_ONCE,
  REVOCATION_MS,
} from '../../objects/control-process.ts';
import { beforeUserRemoval, hasLostUsers } from '../../recovery/adoption/lost-users.ts';
import { type IdLookup, isAccountOpen, isSuspended, type User } from '../../registry/index.ts';
import { identifyAccounts } from './identities.ts';
import { refuseLocked } from './locks.ts';
import { AccountShares } from './shares.ts';
import { bucketPages, deleteTemporaryUrlKeys, EVERYTHING, removalOf } from './url-keys.ts';
import { whileVacant } from './vacancy.ts';

/** An expired object cannot be deleted, and may occupy its container until the index owner's next maintenance run. */
const STALL_RETRY = { timeoutMs: 60_000, intervalMs: 500 };

type AccountId = Readonly<Record<'name' | 'accountId', string>>;

export class AccountRemoval {
  private readonly cluster: ClusterAccess;
  private readonly index: IndexCaller;
  /** Changes nothing of an account that has a user. */
  private readonly files: IndexCaller;
  private readonly shares: AccountShares;

  constructor(cluster: ClusterAccess, files: IndexCaller) {
    this.cluster = cluster;
    this.index = files;
    this.files = whileVacant(files);
    this.shares = new AccountShares(cluster.registry, files);
  }

  /**
   * Must succeed before a user is added. The user inherits no shares, links or temporary URLs of earlier ones, and only
   * with `reuse` their entries in ACLs and policies.
   */
  async prepareForUser(account: string, user: string, reuse: boolean): Promise<void> {
    await this.cluster.barrier();
    const users = this.usersOf(account);
    if (users.length > 0) return users.includes(user) ? undefined : this.shares.prepareForUser(account, user, reuse);
    const record = await this.recordOf(account);
    const isRestored = record !== null && hasLostUsers(this.cluster.registry, record);
    await this.prepareData(account, record, reuse);
    if (isRestored && !reuse) return;
    await this.shares.revokeGiven(account);
    await this.shares.revokeReceived(account, null);
    if (!reuse) await this.shares.revokeRules(account, null);
  }

  /**
   * Must succeed before a user is removed. What an admin's suspension has stopped must not work again afterwards: the
   * temporary URLs, whose keys that admin can have, and without another admin the whole account.
   */
  async prepareForRemoval(account: string, name: string): Promise<void> {
    const { registry } = this.cluster;
    const user = registry.user(account, name);
    if (user === null || user.role === 'member' || !isSuspended(user)) return;
    const users = registry.usersOf(account);
    if (!isAccountOpen(users) && users.some(({ role }) => role === 'member')) {
      const message = `the suspension of ${account}:${name} closes the account, and a removal could open it again`;
      const hint = `first remove its members, or add an admin: archipelago account create ${account} --user NAME`;
      throw new ArchipelagoError('conflict', message, { hint });
    }
    if (users.length > 1 && registry.table() !== null) await deleteTemporaryUrlKeys(this.index, account);
  }

  /** A Keystone token takes a vacant name with its ACLs and policies, so those of the last tenant must end now. */
  async finishRemoval(account: string): Promise<void> {
    if (!PROJECT_ID.test(account)) return;
    await this.cluster.barrier();
    if (await this.isVacant(account)) await this.shares.revokeRules(account, null);
  }

  /** Returns true if no tenant has users or data under this name, and no restore has reserved it. */
  async isVacant(account: string): Promise<boolean> {
    const { registry } = this.cluster;
    // Until `gc adopt`, the store may have data of any account.
    if (registry.awaitsAdoption || registry.account(account)?.reserved || this.usersOf(account).length > 0)
      return false;
    return this.remainsOf(account, await this.recordOf(account)) === '';
  }

  private remainsOf(account: string, record: AccountRecord | null): string {
    return describeRemains(
      record,
      this.byAccount.count(account),
      this.cluster.registry.trashed.ofAccount(account).length,
    );
  }

  /**
   * A restored account or a Keystone project inherits neither blocks nor shares from an earlier tenant of its name.
   * Both exist before they get here, so the ACLs and policies that name them stay.
   */
  async prepareVacant(account: string): Promise<void> {
    if ((await this.recordOf(account)) !== null) await this.endTenancy(account);
    await this.shares.revokeReceived(account, null);
  }

  private async prepareData(account: string, record: AccountRecord | null, reuse: boolean): Promise<void> {
    const { registry } = this.cluster;
    if (!reuse && registry.table() === null && registry.awaitsAdoption) {
      const hint = 'run `archipelago gc adopt` first, or add --reuse';
      throw new ArchipelagoError(
        'unavailable',
        `recovery is not finished, so account '${account}' may still have objects`,
        { hint },
      );
    }
    if (reuse || (record !== null && hasLostUsers(registry, record))) {
      if (record !== null) await deleteTemporaryUrlKeys(this.files, account);
      return;
    }
    const remains = this.remainsOf(account, record);
    if (remains === '') return record === null ? undefined : this.endTenancy(account);
    const hint = `add --reuse to give them to the new user, or first run \`archipelago account rm ${account} --purge\``;
    throw new ArchipelagoError('exists', `account '${account}' has no user, but still has ${remains}`, { hint });
  }

  /**
   * Runs one bounded step of a purge. Users are removed first and metadata last, so an interrupted purge leaves a
   * closed account whose name is reserved.
   *
   * The name has an id until the purge is done, and `enrollUser` refuses such a name. Otherwise a Keystone token could
   * create the account as soon as it is empty, and the remaining steps would remove the new quota and data.
   */
  async purge(account: string, { resume }: { resume: boolean }): Promise<PurgeView> {
    const { cluster } = this;
    await cluster.barrier();
    if (!resume) await this.refuseLocked(account);
    const users = resume ? [] : inRemovalOrder(cluster.registry.usersOf(account));
    // Even without users: an interrupted purge must not look like an account whose users were lost in a recovery.
    if (users.length > 0 || (await this.recordOf(account)) !== null)
      await beforeUserRemoval(cluster.raft, cluster.registry);
    if (users.length > 0) await this.blockEnrollment(account);
    for (const name of users) await ignoreMissing(cluster.propose({ type: 'removeUser', account, name }));
    if (!resume) {
      // Until then, gateways may still accept requests of users who were removed by this call or just before it.
      await pause(cluster.clock, REVOCATION_MS);
      await cluster.barrier();
      // A user may have locked a version since the first check.
      await this.refuseLocked(account);
    }
    this.refuseNewUser(account);
    // Before the data, so that a running restore stops adding to it.
    const identity = cluster.registry.account(account);
    await this.forget(identity);
    const placeholder = await this.blockEnrollment(account);
    this.refuseNewUser(account);
    const volumes = await this.unlabelVolumes(account);
    const before = await this.recordOf(account);
    if (!resume && before === null && users.length + volumes === 0 && !identity?.reserved) {
      await this.forget(placeholder);
      throw new ArchipelagoError('not-found', `there is no account '${account}'`, {
        hint: 'list them with `archipelago account ls`',
      });
    }
    const after = before === null || before.containers === 0 ? before : await this.deleteSome(account, before);
    const done = after === null || after.containers === 0;
    if (done) {
      if (after !== null) await this.clearRecord(account, after);
      await this.shares.revokeReceived(account, null);
      await this.shares.revokeRules(account, null);
      await this.forget(placeholder);
    }
    const deleted = (count: 'containers' | 'objects' | 'bytes') =>
      Math.max(0, countOf(before, count) - countOf(after, count));
    const counts = {
      users: users.length,
      volumes,
      containers: deleted('containers'),
      objects: deleted('objects'),
      bytes: deleted('bytes'),
    };
    return { account, ...counts, remainingBytes: countOf(after, 'bytes'), done };
  }

  private refuseNewUser(account: string): void {
    if (this.usersOf(account).length === 0) return;
    const message = `the purge of account '${account}' has stopped, because a user was added to it`;
    throw new ArchipelagoError('conflict', message);
  }

  /** Gives the name an id unless it has one. */
  private async blockEnrollment(account: string): Promise<AccountId | null> {
    const { cluster } = this;
    await identifyAccounts(cluster, [account]);
    return cluster.registry.account(account);
  }

  private async forget(identity: AccountId | null): Promise<void> {
    if (identity === null) return;
    await this.cluster.propose({ type: 'forgetAccount', name: identity.name, accountId: identity.accountId });
    await this.cluster.barrier();
  }

  private async clearRecord(account: string, { headers, quota }: AccountRecord): Promise<void> {
    await this.deleteAccountHeaders(account, headers, /./);
    await this.endTenancy(account);
    if (quota !== undefined)
      await this.files('changeAccount', { account, headers: {}, quota: { bytes: null, objects: null } });
  }

  private async refuseLocked(account: string): Promise<void> {
    const { registry } = this.cluster;
    if (registry.table() !== null) await refuseLocked(this.files, account, this.containerNames(account));
  }

  /** Otherwise a hashmap of the next user could name the blocks of deleted objects. */
  private async endTenancy(account: string): Promise<void> {
    await this.files('endTenancy', { account });
  }

  private async unlabelVolumes(account: string): Promise<number> {
    let count = 0;
    // A volume that is restored from the trash must not pass to a later account of the same name.
    const labelled = () => [...this.byAccount.ids(account), ...this.cluster.registry.trashed.ofAccount(account)];
    // A snapshot that is taken meanwhile inherits the label.
    for (let ids = labelled(); ids.length > 0; ids = labelled()) {
      for (const id of ids)
        await ignoreMissing(this.cluster.propose({ type: 'label', id, labels: { [ACCOUNT_LABEL]: null } }));
      count += ids.length;
      await this.cluster.barrier();
    }
    return count;
  }

  /** Returns the account's record once it has fewer objects or containers. */
  private async deleteSome(account: string, before: AccountRecord): Promise<AccountRecord | null> {
    let remains = before;
    const result = await retryUntil({ clock: this.cluster.clock, ...STALL_RETRY }, async () => {
      await this.deleteBatch(account);
      const after = await this.recordOf(account);
      if (
        after === null ||
        countOf(after, 'objects') < countOf(before, 'objects') ||
        after.containers < before.containers
      )
        return after;
      remains = after;
      return false;
    });
    if (result !== false) return result;
    const message = `account '${account}' still has ${describeRemains(remains, 0)} that could not be deleted`;
    const hint = 'stop operators that upload to it, and run `archipelago objects check`';
    throw new ArchipelagoError('conflict', message, { hint });
  }

  private async deleteBatch(account: string): Promise<void> {
    const { files } = this;
    const targets: DeleteTarget[] = [];
    for await (const container of this.containerNames(account)) {
      const limit = REMOVED_AT_ONCE - targets.length - 1;
      if (limit <= 0) break;
      // The owner refuses to delete a container that still has objects.
      targets.push(...(await this.targetsIn(account, container, limit)), {
        container,
        name: null,
      });
    }
    const results = await files('removeAll', { account, doomed: targets });
    if (results.some((result) => result?.refused === 'locked')) await this.refuseLocked(account);
  }

  private async targetsIn(account: string, container: string, limit: number): Promise<DeleteTarget[]> {
    const { files } = this;
    if ((await files('look', { account, container, name: null })).container?.versioning === undefined) {
      const rows = objectsIn(await files('objects', { account, container, query: { ...EVERYTHING, limit } }));
      return rows.flatMap((row) => ('name' in row ? { container, name: row.name } : []));
    }
    // Oldest first, so that no version becomes current only to be deleted.
    const { rows } = await files('versions', { account, container, query: { ...EVERYTHING, limit, reverse: true } });
    return rows.flatMap((row) => ('name' in row ? { container, name: row.name, version: numberOf(row) } : []));
  }

  private async *containerNames(account: string): AsyncGenerator<string> {
    for await (const names of bucketPages(this.files, account)) yield* names;
  }

  private async deleteAccountHeaders(account: string, present: Headers, names: RegExp): Promise<void> {
    const headers = removalOf(present, names);
    if (headers !== null) await this.files('changeAccount', { account, headers });
  }

  private async recordOf(account: string): Promise<AccountRecord | null> {
    // A request would create the index.
    if (this.cluster.registry.table() === null) return null;
    return (await this.files('look', { account, container: null, name: null })).account;
  }

  private usersOf(account: string): string[] {
    return this.cluster.registry.usersOf(account).map(({ name }) => name);
  }

  private get byAccount(): IdLookup<string> {
    return this.cluster.registry.indexes.byLabel(ACCOUNT_LABEL);
  }
}

/** Suspended admins are last, so that no step of a purge ends the effects of a suspension. */
function inRemovalOrder(users: readonly User[]): string[] {
  const isLast = (user: User) => Number(user.role !== 'member' && isSuspended(user));
  return users.toSorted((one, other) => isLast(one) - isLast(other)).map(({ name }) => name);
}

/** Old versions count like objects. */
function countOf(record: AccountRecord | null, count: 'containers' | 'objects' | 'bytes'): number {
  const old = { containers: 0, objects: record?.versions, bytes: record?.versionBytes };
  return (record?.[count] ?? 0) + (old[count] ?? 0);
}

/** Returns, for example, "2 objects, 1 container, metadata", or an empty string if the account has no data. */
function describeRemains(record: AccountRecord | null, volumes: number, trashed = 0): string {
  const counts = Object.entries({
    object: countOf(record, 'objects'),
    container: record?.containers ?? 0,
    volume: volumes,
    'trashed volume': trashed,
  });
  const parts = counts.flatMap(([noun, count]) => (count === 0 ? [] : plural(count, noun)));
  return [...parts, ...(Object.keys(record?.headers ?? {}).length > 0 ? ['metadata'] : [])].join(', ');
}

/** A concurrent request may have removed the user or volume, which is the intended result. */
async function ignoreMissing(change: Promise<unknown>): Promise<void> {
  try {
    await change;
  } catch (error) {
    if (ArchipelagoError.from(error, 'purging an account').code !== 'not-found') throw error;
  }
}
