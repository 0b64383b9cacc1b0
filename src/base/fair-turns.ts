/**
 * Shares an event loop between tenants by the time that their work takes. A tenant's work is whatever runs between the
 * resolution of `next` and the end of the microtasks that follow from it, so no caller has to estimate a cost. Nothing
 * is held while work waits for I/O, and the event loop never idles while work is queued.
 */
import type { Clock } from './clock.ts';
import { nextTurn } from './turns.ts';

/** No further work starts in an event loop iteration that has used this time. */
export const TURN_MS = 8;
/** The time of one tenant in an iteration, while others are active. */
export const SLICE_MS = 0.25;
/** How long a tenant counts as active after its last call. */
export const ACTIVE_MS = 5000;

/** The light tasks of a tenant that start together, so that they share journal appends and system calls. */
export const BATCH = { alone: 32, contended: 4 };
/**
 * The occasional tenants whose tasks start together, and are charged equal parts of their time. One after the other,
 * their responses would be so far apart that each has to wake its receiver.
 */
export const MAX_GROUP = 16;

const RESOLVED = Promise.resolve();

interface Task {
  readonly start: () => void;
  readonly isLight: boolean;
}

interface Share {
  /** The time used, on the scale of `FairTurns.floorMs`. */
  usedMs: number;
  /** The callers bound the number of their requests. */
  readonly waiting: Task[];
}

export class FairTurns {
  private readonly clock: Pick<Clock, 'nowMs'>;
  private readonly parent: FairTurns | undefined;
  private readonly shares = new Map<string | null, Share>();
  private readonly backlogged = new Set<Share>();
  /** The least use among the waiting tenants when this iteration began. A new tenant starts here, and so is next. */
  private floorMs = 0;
  private spentMs = 0;
  private isAdmitting = false;
  private readonly running: Share[] = [];
  /** The time of the last admission, or of the last attempt at one. */
  private nowMs = 0;
  private pendingEnds = 0;
  private lastTenant: string | null = null;
  private lastTenantMs = Number.NEGATIVE_INFINITY;
  private contendedUntilMs = Number.NEGATIVE_INFINITY;

  /** If only some tenants pass through this queue, `parent` is the one on this event loop that sees all of them. */
  constructor(clock: Pick<Clock, 'nowMs'>, parent?: FairTurns) {
    this.parent = parent;
    this.clock = clock;
  }

  /** Whether more than one tenant is active. */
  get isContended(): boolean {
    return this.parent?.isContended ?? this.nowMs < this.contendedUntilMs;
  }

  /**
   * Resolves in call order for each tenant. Work without a tenant has one share, and causes no contention. Light work
   * takes well under a millisecond.
   */
  next(tenant: string | null, isLight = false): Promise<void> {
    return new Promise((start) => this.enqueue(tenant, { start, isLight }));
  }

  private enqueue(tenant: string | null, task: Task): void {
    if (!this.isAdmitting) {
      this.isAdmitting = true;
      this.nowMs = this.clock.nowMs();
      this.admitAfterMicrotasks();
    }
    if (tenant !== null) {
      if (tenant !== this.lastTenant) this.contendedUntilMs = this.lastTenantMs + ACTIVE_MS;
      this.lastTenant = tenant;
      this.lastTenantMs = this.nowMs;
    }
    let share = this.shares.get(tenant);
    if (share === undefined) {
      share = { usedMs: this.floorMs, waiting: [] };
      this.shares.set(tenant, share);
    }
    if (share.waiting.push(task) === 1) this.backlogged.add(share);
  }

  /** Node runs a tick that a microtask has scheduled only when no microtask is left. */
  private admitAfterMicrotasks(): void {
    void RESOLVED.then(this.scheduleTick);
  }

  private readonly scheduleTick = (): void => process.nextTick(this.admit);

  private readonly admit = (): void => {
    const hasRun = this.running.length > 0;
    this.chargeRunning();
    const share = this.leastServed();
    const sliceMs = this.isContended ? SLICE_MS : TURN_MS;
    if (share === null || this.spentMs >= TURN_MS || share.usedMs >= this.floorMs + sliceMs) {
      this.isAdmitting = false;
      // Arrivals that only queue must not postpone the end, or they could do so for ever.
      if (!hasRun && this.pendingEnds > 0) return;
      this.pendingEnds++;
      void nextTurn().then(this.endTurn);
      return;
    }
    const isGroup = this.isOccasional(share);
    this.start(share);
    while (isGroup && this.running.length < MAX_GROUP) {
      const next = this.leastServed();
      if (next === null || !this.isOccasional(next)) break;
      this.start(next);
    }
    this.admitAfterMicrotasks();
  };

  /** Whether a tenant has only one light task, and has used no more time than any other that waits. */
  private isOccasional({ waiting, usedMs }: Share): boolean {
    return waiting.length === 1 && waiting[0]!.isLight && usedMs <= this.floorMs;
  }

  private start(share: Share): void {
    const { waiting } = share;
    const first = waiting.shift()!;
    first.start();
    const batch = this.isContended ? BATCH.contended : BATCH.alone;
    for (let count = 1; first.isLight && count < batch && waiting[0]?.isLight; count++) waiting.shift()!.start();
    if (waiting.length === 0) this.backlogged.delete(share);
    this.running.push(share);
  }

  private chargeRunning(): void {
    const nowMs = this.clock.nowMs();
    const { running } = this;
    if (running.length > 0) this.spentMs += nowMs - this.nowMs;
    for (const share of running) share.usedMs += (nowMs - this.nowMs) / running.length;
    running.length = 0;
    this.nowMs = nowMs;
  }

  private leastServed(): Share | null {
    let least: Share | null = null;
    for (const share of this.backlogged) if (least === null || share.usedMs < least.usedMs) least = share;
    return least;
  }

  private readonly endTurn = (): void => {
    // Only the last call counts. It follows the socket writes that the admitted work has deferred.
    if (--this.pendingEnds > 0) return;
    this.spentMs = 0;
    const least = this.leastServed();
    this.floorMs = least?.usedMs ?? 0;
    for (const [tenant, { waiting, usedMs }] of this.shares)
      if (least === null || (waiting.length === 0 && usedMs <= this.floorMs)) this.shares.delete(tenant);
    if (least === null || this.isAdmitting) return;
    this.isAdmitting = true;
    this.admit();
  };
}
