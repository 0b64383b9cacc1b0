/**
 * Decides how long a cached lookup of a user stays valid. One query per second lists the accounts whose users have
 * changed, and thereby renews all other lookups. Otherwise each of many occasional clients would pay for a read barrier
 * with every request.
 */
import type { Clock } from '../../base/index.ts';

/** How stale a valid token, or the existence of an account, may be: a registry query costs more than most requests. */
export const REVOCATION_MS = 1_000;
/** Beyond this, all lookups are repeated instead. */
const MAX_CHANGED_ACCOUNTS = 10_000;

export interface UserChanges {
  readonly revision: number;
  /** The accounts that have changed after the revision in the query. Null stands for all. */
  readonly accounts: readonly string[] | null;
}

/** Must be taken before the lookup that it describes. */
export interface Stamp {
  readonly atMs: number;
  /** The number of responses that had arrived. */
  readonly round: number;
}

export class Freshness {
  private readonly changesSince: (revision: number | null) => Promise<UserChanges> | undefined;
  private readonly clock: Clock;
  private revision: number | null = null;
  private round = 0;
  /** The last round that has reported a change of all accounts, and of each one. */
  private allChangedIn = 0;
  private readonly changedIn = new Map<string, number>();
  /** When the last answered query was sent. */
  private renewedAtMs = Number.NEGATIVE_INFINITY;
  private renewal: Promise<void> | undefined;

  constructor(changesSince: Freshness['changesSince'], clock: Clock) {
    this.changesSince = changesSince;
    this.clock = clock;
  }

  stamp(): Stamp {
    return { atMs: this.clock.nowMs(), round: this.round };
  }

  /** Whether the lookup includes all changes that are older than `REVOCATION_MS`. */
  isFresh(account: string, stamp: Stamp): boolean {
    const atMs = this.isUnchanged(account, stamp) ? Math.max(stamp.atMs, this.renewedAtMs) : stamp.atMs;
    return this.clock.nowMs() - atMs < REVOCATION_MS;
  }

  /** Tries to make a stale lookup fresh. Fails with `unavailable` without a quorum. */
  async renew(account: string, stamp: Stamp): Promise<boolean> {
    if (!this.isUnchanged(account, stamp)) return false;
    const sentAtMs = this.clock.nowMs();
    this.renewal ??= this.changesSince(this.revision)
      ?.then((changes) => this.apply(changes, sentAtMs))
      .finally(() => {
        this.renewal = undefined;
      });
    await this.renewal;
    return this.isFresh(account, stamp);
  }

  private isUnchanged(account: string, { round }: Stamp): boolean {
    return round >= (this.changedIn.get(account) ?? this.allChangedIn);
  }

  private apply({ revision, accounts }: UserChanges, sentAtMs: number): void {
    this.round++;
    this.revision = revision;
    this.renewedAtMs = sentAtMs;
    for (const account of accounts ?? []) this.changedIn.set(account, this.round);
    if (accounts !== null && this.changedIn.size <= MAX_CHANGED_ACCOUNTS) return;
    this.allChangedIn = this.round;
    this.changedIn.clear();
  }
}
