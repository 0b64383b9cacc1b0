/**
 * The last step of a restore: users with their keys, and API tokens.
 *
 * The credentials of the restored catalog are **vetted** against later runs, which may show that one was revoked. An
 * account is **open** unless a restore has reserved it, and **in use** if it also has a user.
 *
 * 1. Keys that a reset of their account has ended are removed.
 * 2. Users that an earlier restore has left are brought up to date.
 * 3. The other users are sent to the node, account by account. For an open account, that is a dry run unless the
 *    request asks for access. A user that an account in use lacks counts as removed, and returns without keys.
 * 4. The vetted tokens follow.
 *
 * Invariant: only vetted credentials are sent, so none returns that a later run shows as revoked.
 */
import type { SiteRestore, SiteRestoreRequest } from '../../api/backups/site.ts';
import { MAX_SITE_BATCH, type RestoredSetting } from '../../api/backups/site-state.ts';
import { batchesOf } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import type { SiteContents } from './contents.ts';
import {
  afterReset,
  BATCH_WITH_KEYS,
  fullNameOf,
  hasExtraFields,
  keyNamesOf,
  type SiteUser,
  suspendedFirst,
  usersIn,
  withoutKeys,
} from './keys.ts';
import type { LaterRecords } from './later-runs.ts';
import type { OlderAccounts, Tenant } from './older-accounts.ts';

/** What the earlier steps have found. */
interface RestoreState {
  readonly request: SiteRestoreRequest;
  readonly isSite: boolean;
  readonly dryRun: boolean;
  readonly contents: SiteContents;
  readonly later: LaterRecords;
  readonly tenants: ReadonlyMap<string, Tenant>;
  readonly older: OlderAccounts | null;
  readonly removedAccounts: readonly string[];
  /** This step adds to it. */
  readonly result: Pick<SiteRestore, 'settings' | 'keys'>;
}

export class CredentialRestorer {
  private readonly restore: RestoreState;
  private readonly context: ClusterContext;

  constructor(restore: RestoreState, context: ClusterContext) {
    this.restore = restore;
    this.context = context;
  }

  /** A user that an open account lacks has been removed, and returns only on request, without keys. */
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
  async restoreUsers(backupAtMs: number, resetAccounts: readonly string[]): Promise<void> {
    const { client, signal } = this.context;
    const { accounts = [], secrets } = this.restore.contents.site?.catalog ?? {};
    if (!secrets) return;
    const { later } = this.restore;
    const backedUp = new Map(usersIn(secrets).map((user) => [fullNameOf(user), user]));
    const vetted = suspendedFirst(usersIn(later.secrets));
    const { tokenSecret } = later.secrets!;
    const hasKeys = vetted.some((user) => hasExtraFields(user) && this.restore.tenants.has(user.account));
    const inUse = await this.findAccountsInUse();
    const valid = vetted.map((user) => (resetAccounts.includes(user.account) ? afterReset(user) : user));
    const olderUsers = await this.updateOlderUsers(valid);
    // The node leaves a present user as it is.
    const remaining = valid.map((user) => (inUse.has(user.account) && !this.isAdded(user) ? withoutKeys(user) : user));
    const usersOf = Map.groupBy(remaining, ({ account }) => account);
    for (const { name, accountId } of accounts) {
      const tenant = this.restore.tenants.get(name);
      if (tenant === undefined || this.restore.contents.accounts.get(name) !== accountId) continue;
      const isWanted = tenant.isReused
        ? this.restore.request.withAccess
        : tenant.isReserved || this.restore.request.withAccess;
      const batches = [...batchesOf(usersOf.get(name) ?? [], hasKeys ? BATCH_WITH_KEYS : MAX_SITE_BATCH)];
      for (const users of batches) {
        const body = {
          name,
          accountId: tenant.accountId ?? accountId,
          secrets: { users, tokenSecret: this.restore.isSite ? tokenSecret : null },
          isLast: users === batches.at(-1),
          backupAt: new Date(backupAtMs).toISOString(),
          dryRun: this.restore.dryRun || !isWanted,
        };
        const results = await client.request('restoreUsers', { body }, { signal });
        for (const [place, { isReset, ...user }] of results.entries()) {
          if (isWanted && user.state !== 'present')
            this.reportKeys(backedUp.get(fullNameOf(users[place]!))!, users[place]!, isReset);
          if (olderUsers.has(user.name)) continue;
          this.restore.result.settings.push(
            isWanted || user.state === 'present' ? user : this.describeMissing(user, users[place]!),
          );
        }
      }
    }
  }

  /** Reports the present users that are older than these, and returns their names. */
  private async updateOlderUsers(users: readonly SiteUser[]): Promise<Set<string>> {
    const usersOf = Map.groupBy(users, ({ account }) => account);
    const open = [...this.restore.tenants.values()].filter(({ isReserved, isReused }) => !isReserved && !isReused);
    const older: RestoredSetting[] = [];
    for (const account of [...open.map(({ name }) => name), ...this.restore.removedAccounts])
      older.push(...((await this.restore.older?.updateUsers(account, usersOf.get(account) ?? [])) ?? []));
    this.restore.result.settings.push(...older);
    return new Set(older.map(({ name }) => name));
  }

  /** Returns true for a user that the earlier restore of its account cannot have returned as it is. */
  private isAdded({ account, changedAtMs }: SiteUser): boolean {
    const copyAt = this.restore.older?.outdatedSince(account);
    return typeof copyAt === 'string' && changedAtMs > Date.parse(copyAt);
  }

  private describeMissing(result: RestoredSetting, user: SiteUser): RestoredSetting {
    if (this.isAdded(user))
      return { ...result, state: 'conflict', problem: 'its account is an older copy; --replace-older restores it' };
    return {
      ...result,
      state: 'skipped',
      problem: 'the account is in use without this user; --with-access restores it',
    };
  }

  /** Returns the open accounts that have a user, whose missing users therefore count as removed. */
  private async findAccountsInUse(): Promise<Set<string>> {
    const { client, signal } = this.context;
    if (this.restore.request.withRevokedAccess) return new Set();
    const open = [...this.restore.tenants.values()].filter(({ isReserved }) => !isReserved);
    const users = open.length === 0 ? [] : await client.request('listUsers', {}, { signal });
    const withUsers = new Set(users.map(({ account }) => account));
    return new Set(open.map(({ name }) => name).filter((name) => withUsers.has(name)));
  }

  private reportKeys(backedUp: SiteUser, restored: SiteUser, isReset = false): void {
    const unconfirmed = keyNamesOf(isReset ? afterReset(restored) : restored);
    const revoked = keyNamesOf(backedUp).filter((name) => !unconfirmed.includes(name));
    this.restore.result.keys ??= [];
    this.restore.result.keys.push({ user: fullNameOf(restored), unconfirmed, revoked });
  }

  async restoreTokens(): Promise<void> {
    const { client, signal } = this.context;
    const secrets = this.restore.contents.site?.catalog.secrets;
    const valid = this.restore.later.secrets?.tokens ?? [];
    for (const { name } of secrets?.tokens.filter((token) => !valid.includes(token)) ?? [])
      this.restore.result.settings.push({
        kind: 'token',
        name,
        state: 'skipped',
        problem: 'a later run shows it as revoked',
      });
    // The older tokens go first, because new ones may have their names.
    if (secrets && this.restore.older)
      this.restore.result.settings.push(
        ...(await this.restore.older.updateTokens(valid.map(({ tokenId }) => tokenId))),
      );
    const body = { secrets: valid, dryRun: this.restore.dryRun };
    for (const token of await client.request('restoreTokens', { body }, { signal })) {
      const isNew = token.state === 'planned' || token.state === 'restored';
      this.restore.result.settings.push(
        isNew ? { ...token, problem: 'it may have been revoked after the last run' } : token,
      );
    }
  }
}
