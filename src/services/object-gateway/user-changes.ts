/** Records the accounts whose users have changed, so that a gateway process can keep its other cached lookups. */
import type { UserChanges } from '../../objects/index.ts';
import type { Registry } from '../../registry/index.ts';

/** A process that is further behind repeats all lookups. */
const MAX_CHANGES = 1000;

export class UserChangeLog {
  private readonly registry: Registry;
  /** The revision before the first entry of `accounts`. Each entry adds one. */
  private start = 0;
  private accounts: string[] = [];
  /** What all lookups depend on. */
  private common = '';

  constructor(registry: Registry) {
    this.registry = registry;
    registry.onChange((change) => {
      if (change.kind === 'users') this.accounts.push(change.account);
      if (change.kind === 'reset' || this.accounts.length > MAX_CHANGES) this.changeAll();
    });
  }

  /** Must follow a read barrier. */
  since(revision: number | null): UserChanges {
    const { tokenSecret, s3Secret, level } = this.registry;
    const common = `${tokenSecret} ${s3Secret} ${level}`;
    if (common !== this.common) this.changeAll();
    this.common = common;
    const { start, accounts } = this;
    const isKnown = revision !== null && revision >= start;
    return { revision: start + accounts.length, accounts: isKnown ? accounts.slice(revision - start) : null };
  }

  private changeAll(): void {
    this.start += this.accounts.length + 1;
    this.accounts = [];
  }
}
