/** Revokes the grants of a name whose holder changes, so that a new account or user inherits no access. */

import { ArchipelagoError, supports } from '../../base/index.ts';
import { type Cleanup, GROUP_HEADER, type IndexCaller } from '../../objects/control-process.ts';
import type { Registry } from '../../registry/index.ts';
import { whileVacant } from './vacancy.ts';

export class AccountShares {
  private readonly registry: Pick<Registry, 'table' | 'level'>;
  private readonly files: IndexCaller;

  constructor(registry: Pick<Registry, 'table' | 'level'>, files: IndexCaller) {
    this.registry = registry;
    this.files = whileVacant(files);
  }

  /** Removes a user, or with null an account and all its users, from all shares and groups. */
  async revokeReceived(account: string, user: string | null): Promise<void> {
    for (let isDone = !this.mayExist; !isDone; ) ({ isDone } = await this.files('revokeGrantee', { account, user }));
  }

  /** Removes the same names from all ACLs, and from the Allows of all policies. Must follow a read barrier. */
  async revokeRules(account: string, user: string | null): Promise<void> {
    if (!this.mayExist || !supports(this.registry.level, 'nameCleanup')) return;
    let from: string | null = null;
    do {
      const cleanup: Cleanup = { name: 'revokeRules', request: { account, user, from } };
      const reply: { result: unknown } | null = await this.files('whileVacant', cleanup);
      from = reply && (reply.result as { next: string | null }).next;
    } while (from !== null);
  }

  /** Must succeed before a user is added to an account that has users. */
  async prepareForUser(account: string, user: string, keepsRules = false): Promise<void> {
    if (!this.mayExist) return;
    const found = await this.files('look', { account, container: null, name: null });
    if (found.account?.headers[GROUP_HEADER + user.toLowerCase()] !== undefined)
      throw new ArchipelagoError('exists', `the account has a group '${user.toLowerCase()}'`, {
        hint: 'choose another name',
      });
    await this.revokeReceived(account, user);
    if (!keepsRules) await this.revokeRules(account, user);
  }

  /** Removes the shares, public links and groups of an account. */
  async revokeGiven(account: string): Promise<void> {
    if (!this.mayExist) return;
    for (let isDone = false; !isDone; ) ({ isDone } = await this.files('revokeShares', { account }));
    const found = await this.files('look', { account, container: null, name: null });
    const groups = Object.keys(found.account?.headers ?? {}).filter((name) => name.startsWith(GROUP_HEADER));
    if (groups.length > 0)
      await this.files('changeAccount', { account, headers: Object.fromEntries(groups.map((name) => [name, ''])) });
  }

  /** A request would create the index. */
  private get mayExist(): boolean {
    return this.registry.table() !== null;
  }
}
