/**
 * The handlers for accounts. An account has no record of its own in the registry: it consists of users, labelled
 * volumes and index entries.
 */

import type { AccountView } from '../../api/admin.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { ACCOUNT_LABEL, ArchipelagoError, type Clock, withTimeout } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { confirmRevocation } from '../../cluster/revocations.ts';
import { type IndexCaller, quotaStatus } from '../../objects/control-process.ts';
import type { Registry } from '../../registry/index.ts';
import { bucketHandlers } from './buckets.ts';
import { recordChange } from './changes.ts';
import { TenantCredentials } from './credentials.ts';
import { quotaHandlers } from './quotas.ts';
import { AccountRemoval } from './removal.ts';
import { ssoHandlers } from './sso-links.ts';
import { suspensionHandlers } from './suspensions.ts';
import { type UserOptions, userHandlers } from './users.ts';

/** How long `listAccounts` waits for the object index. */
const USAGE_TIMEOUT_MS = 3_000;
const NO_USAGE = {
  containers: 0,
  objects: 0,
  bytes: 0,
  unpackedBytes: 0,
  versions: 0,
  versionBytes: 0,
  partBytes: 0,
  ...quotaStatus(null),
};
const UNKNOWN_USAGE = Object.fromEntries(Object.keys(NO_USAGE).map((count) => [count, null])) as Usage;

type Usage = Pick<AccountView, keyof typeof NO_USAGE>;

export interface AccountOptions extends UserOptions {
  readonly files: IndexCaller;
}

export function accountHandlers(cluster: ClusterAccess, options: AccountOptions) {
  const { files } = options;
  const accounts = new AccountList({ registry: cluster.registry, clock: cluster.clock, files });
  const removal = new AccountRemoval(cluster, files);
  return {
    ...userHandlers(cluster, options, removal, new TenantCredentials(cluster, options)),
    ...suspensionHandlers(cluster, options),
    ...ssoHandlers(cluster, options),
    ...bucketHandlers(cluster, files),
    ...quotaHandlers(cluster, files),
    async listAccounts() {
      await cluster.barrier();
      return accounts.list(USAGE_TIMEOUT_MS);
    },
    async purgeAccount({ account, body }) {
      const view = await removal.purge(account, body);
      if (view.done) await recordChange(cluster, account, 'purged');
      return view.done ? confirmRevocation(cluster, options, view) : view;
    },
  } satisfies Partial<AdminHandlers>;
}

export interface AccountListOptions {
  readonly registry: Pick<Registry, 'table' | 'users' | 'indexes'>;
  readonly files: IndexCaller;
  readonly clock: Clock;
}

export class AccountList {
  private readonly options: AccountListOptions;
  /** Callers share one read, so that requests do not pile up while the index is unavailable. */
  private reading: Promise<Map<string, Usage>> | null = null;

  constructor(options: AccountListOptions) {
    this.options = options;
  }

  /**
   * Returns every account that has a user, a volume or a container, sorted by name. The usage is null if the index does
   * not respond within `timeoutMs`.
   */
  async list(timeoutMs: number): Promise<AccountView[]> {
    const usage = await this.usageWithin(timeoutMs);
    const { users, volumes } = this.registryCounts();
    const stored = [...(usage ?? [])].flatMap(([account, { containers }]) => (containers === 0 ? [] : account));
    return [...new Set([...users.keys(), ...volumes.keys(), ...stored])].sort().map((account) => ({
      account,
      users: users.get(account) ?? 0,
      volumes: volumes.get(account) ?? 0,
      ...(usage === null ? UNKNOWN_USAGE : (usage.get(account) ?? NO_USAGE)),
    }));
  }

  private registryCounts(): { users: Map<string, number>; volumes: Map<string, number> } {
    const { registry } = this.options;
    const byAccount = registry.indexes.byLabel(ACCOUNT_LABEL);
    const volumes = new Map(Array.from(byAccount.keys(), (account) => [account, byAccount.count(account)]));
    volumes.delete('');
    return { users: countByName(registry.users().map(({ account }) => account)), volumes };
  }

  private async usageWithin(timeoutMs: number): Promise<Map<string, Usage> | null> {
    // A request would create the index.
    if (this.options.registry.table() === null) return new Map();
    this.reading ??= this.readAll().finally(() => {
      this.reading = null;
    });
    const { reading } = this;
    try {
      await withTimeout(reading, timeoutMs, this.options.clock);
      return await reading;
    } catch (error) {
      // Users and volumes are still listed, and the caller shows the usage as unknown.
      if (error instanceof ArchipelagoError) return null;
      throw error;
    }
  }

  private async readAll(): Promise<Map<string, Usage>> {
    const usage = new Map<string, Usage>();
    for (let after = ''; ; ) {
      const page = await this.options.files('accountUsage', { after });
      for (const { account, ...counts } of page.accounts) usage.set(account, counts);
      if (page.next === null) return usage;
      after = page.next;
    }
  }
}

function countByName(names: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1);
  return counts;
}
