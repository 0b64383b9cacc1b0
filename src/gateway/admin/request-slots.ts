/**
 * Limits the concurrent requests of each caller on TCP. A connection is exempt from eviction only while it has a slot,
 * and the other roles together get fewer slots than the listener has connections. So an admin can always connect.
 */
import { onAbort } from '../../api/jobs/job.ts';
import type { Principal } from '../../api/roles.ts';
import { ArchipelagoError, type Clock } from '../../base/index.ts';

const SLOTS_PER_CALLER = 64;
const SLOTS_BELOW_ADMIN = 192;
/** How long a request waits while its queue does not advance. */
const MAX_WAIT_MS = 10_000;

type Caller = Pick<Principal, 'name' | 'role'>;

export class RequestSlots {
  private readonly clock: Clock;
  private readonly usedByCaller = new Map<string, number>();
  private usedBelowAdmin = 0;
  /** Oldest first. Each has its own connection, so the connection limit bounds this set. */
  private readonly waiting = new Set<{ readonly caller: Caller; start(): void; extend(): void }>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Waits for a slot, and holds it until `ended` aborts. Rejects with `unavailable` if none becomes free in time. */
  acquire(caller: Caller, ended: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const giveUp = () => {
        if (!this.waiting.delete(waiter)) return;
        timer.cancel();
        reject(tooManyRequests(caller));
      };
      const start = () => {
        this.waiting.delete(waiter);
        timer.cancel();
        this.count(caller, 1);
        ended.addEventListener('abort', () => this.release(caller));
        resolve();
      };
      const extend = () => {
        timer.cancel();
        timer = this.clock.setTimer(MAX_WAIT_MS, giveUp);
      };
      const waiter = { caller, start, extend };
      let timer = this.clock.setTimer(MAX_WAIT_MS, giveUp);
      this.waiting.add(waiter);
      onAbort(ended, giveUp);
      if (!ended.aborted && this.hasSlot(caller)) start();
    });
  }

  private release(caller: Caller): void {
    this.count(caller, -1);
    for (const waiter of [...this.waiting].filter((each) => this.hasSlot(each.caller))) {
      // An older request may have taken the slot.
      if (this.hasSlot(waiter.caller)) waiter.start();
      else waiter.extend();
    }
  }

  private hasSlot({ name, role }: Caller): boolean {
    const isBelowOwnLimit = (this.usedByCaller.get(name) ?? 0) < SLOTS_PER_CALLER;
    return isBelowOwnLimit && (role === 'admin' || this.usedBelowAdmin < SLOTS_BELOW_ADMIN);
  }

  private count({ name, role }: Caller, change: 1 | -1): void {
    const used = (this.usedByCaller.get(name) ?? 0) + change;
    if (used === 0) this.usedByCaller.delete(name);
    else this.usedByCaller.set(name, used);
    if (role !== 'admin') this.usedBelowAdmin += change;
  }
}

function tooManyRequests({ name }: Caller): ArchipelagoError {
  return new ArchipelagoError(
    'unavailable',
    `this node has too many requests in flight to serve another of '${name}'`,
    {
      hint: `keep at most ${SLOTS_PER_CALLER} requests and streams open for each token, and try again`,
    },
  );
}
