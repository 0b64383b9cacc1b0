/**
 * Schedules scrypt runs: few at a time, and round-robin over the accounts, so that a burst of logins to one account
 * delays another account by one run.
 */

/** Each run takes 16 MiB and one of libuv's threads, which the store `file` needs too. */
const MAX_RUNNING = 2;
const MAX_QUEUED_PER_ACCOUNT = 256;
/** Beyond this, only an account with an empty queue may add a check. Each queued check holds a connection. */
const MAX_QUEUED = 512;

export class KeyChecks {
  /** The non-empty queues, in the order of their next turn. */
  private readonly queues = new Map<string, (() => void)[]>();
  private readonly pending = new Map<string, Promise<boolean>>();
  private running = 0;

  /** Concurrent calls with the same `id` share one check. Returns `busy` if the queue is full. */
  async run(account: string, id: string, check: () => Promise<boolean>): Promise<boolean | 'busy'> {
    const shared = this.pending.get(id);
    if (shared !== undefined) return shared;
    const queued = this.queues.get(account)?.length ?? 0;
    if (queued >= MAX_QUEUED_PER_ACCOUNT || (queued > 0 && this.pending.size - this.running >= MAX_QUEUED))
      return 'busy';
    const result = this.waitForTurn(account)
      .then(check)
      .finally(() => {
        this.pending.delete(id);
        this.startNext();
      });
    this.pending.set(id, result);
    return result;
  }

  private async waitForTurn(account: string): Promise<void> {
    if (this.running < MAX_RUNNING) this.running++;
    else await new Promise<void>((start) => this.queues.set(account, [...(this.queues.get(account) ?? []), start]));
  }

  /** Passes the slot of a finished check on. */
  private startNext(): void {
    const [first] = this.queues;
    if (first === undefined) {
      this.running--;
      return;
    }
    const [account, [start, ...rest]] = first;
    this.queues.delete(account);
    if (rest.length > 0) this.queues.set(account, rest);
    start?.();
  }
}
