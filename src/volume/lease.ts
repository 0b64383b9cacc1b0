/**
 * The deadline until which this process may acknowledge I/O for the volumes that it owns. The control process extends
 * it. A late extension affects only availability.
 */
import type { Clock, LivenessEpoch, Timer } from '../base/index.ts';

export class Lease {
  private deadlineMs = 0;
  private readonly clock: Clock;
  private readonly holdMs: number;
  private waiting: ((extended: boolean) => void)[] = [];
  private timer: Timer | null = null;

  /** `holdMs` is how long a caller waits for an extension. */
  constructor(clock: Clock, holdMs = Number.POSITIVE_INFINITY) {
    this.clock = clock;
    this.holdMs = holdMs;
  }

  /** Extends the lease. A deadline earlier than the current one is ignored. */
  extend(deadlineMs: number): void {
    if (deadlineMs <= this.deadlineMs) return;
    this.deadlineMs = deadlineMs;
    this.notifyWaiting(true);
  }

  get deadline(): number {
    return this.deadlineMs;
  }

  /** Must be checked after the store has completed an I/O and before the client gets the response. */
  get valid(): boolean {
    return this.deadlineMs === Number.POSITIVE_INFINITY || this.clock.nowMs() < this.deadlineMs;
  }

  /** Calls back once: with true at the next extension, or with false after `holdMs`. */
  whenExtended(callback: (extended: boolean) => void): void {
    this.waiting.push(callback);
    if (this.holdMs === Number.POSITIVE_INFINITY) return;
    this.timer ??= this.clock.setTimer(this.holdMs, () => this.notifyWaiting(false));
  }

  private notifyWaiting(extended: boolean): void {
    this.timer?.cancel();
    this.timer = null;
    const { waiting } = this;
    this.waiting = [];
    for (const callback of waiting) callback(extended);
  }
}

/** Proves an ownership by the seal of its log while the lease is expired (ADR 32). */
export interface SealCheck {
  /** Returns false if a passed check would prove nothing. */
  isAllowed(): boolean;
  /** See `VolumeStore.isUnsealed`. */
  isUnsealed(): Promise<boolean>;
  readonly clock: Clock;
  /** How long a response is held while the log is sealed. */
  readonly timeoutMs: number;
}

/** The lease interface that the serving path uses. */
export interface ServingLease {
  readonly valid: boolean;
  /** Absent if only the lease proves the ownership. */
  readonly seal?: SealCheck | undefined;
  whenExtended(callback: (extended: boolean) => void): void;
  /** Called when the ownership is revoked. */
  revoke?(): void;
}

/**
 * The node's lease as it applies to one ownership. After a revocation, only the time granted before it counts: the
 * leader reassigns the volume when that time expires, although this node keeps renewing its lease and may receive the
 * reassignment late.
 */
export class OwnershipLease implements ServingLease {
  readonly seal: SealCheck | undefined;
  private readonly lease: Lease;
  private readonly clock: Clock;
  private lastMs = Number.POSITIVE_INFINITY;

  /**
   * If the ownership is already revoked, it is unknown which leases were granted before the revocation, so none counts.
   */
  constructor(lease: Lease, clock: Clock, isRevoked: boolean, seal?: SealCheck) {
    this.seal = seal;
    this.lease = lease;
    this.clock = clock;
    if (isRevoked) this.lastMs = Number.NEGATIVE_INFINITY;
  }

  /** Must be called synchronously when this process receives the revocation. */
  revoke(): void {
    this.lastMs = Math.min(this.lastMs, this.lease.deadline);
  }

  get valid(): boolean {
    return this.lease.valid && (this.lastMs === Number.POSITIVE_INFINITY || this.clock.nowMs() < this.lastMs);
  }

  whenExtended(callback: (extended: boolean) => void): void {
    this.lease.whenExtended(callback);
  }
}

/**
 * The lease of this node across liveness epochs. An ownership keeps the lease of the liveness epoch under which it was
 * acquired. That lease is never extended once the node has a new liveness epoch, so an expired ownership stays expired.
 */
export class NodeLease {
  private readonly clock: Clock;
  private readonly holdMs: number;
  private livenessEpoch: LivenessEpoch | null = null;
  current: Lease;

  constructor(clock: Clock, holdMs: number) {
    this.clock = clock;
    this.holdMs = holdMs;
    this.current = new Lease(clock, holdMs);
  }

  begin(livenessEpoch: LivenessEpoch): void {
    if (this.livenessEpoch === livenessEpoch) return;
    this.livenessEpoch = livenessEpoch;
    this.current = new Lease(this.clock, this.holdMs);
  }

  /** Ignores a deadline for any liveness epoch other than the current one. */
  extend(livenessEpoch: LivenessEpoch, deadlineMs: number): void {
    if (livenessEpoch === this.livenessEpoch) this.current.extend(deadlineMs);
  }
}
