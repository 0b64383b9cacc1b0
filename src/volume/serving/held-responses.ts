/**
 * Holds the responses to I/O that the store completed while the lease was expired. They are sent once the lease is
 * extended, or a check finds the log unsealed. If neither happens for too long, the I/O fails. Changes that arrive
 * without a lease wait for the same proof before they start.
 */
import { ArchipelagoError, pause } from '../../base/index.ts';
import type { VolumeIo } from '../device.ts';
import type { SealCheck, ServingLease } from '../lease.ts';

type Respond = (io: VolumeIo, error: ArchipelagoError | null) => void;

/** A log that is unreadable counts as sealed, but may become readable again. */
const SEAL_RETRY_MS = 500;

export class HeldResponses {
  private readonly lease: ServingLease;
  /** Checks the lease again. */
  private readonly again: Respond;
  private readonly end: Respond;
  /** In the order of completion. `release` and `fail` replace the array. */
  private held: { io: VolumeIo; error: ArchipelagoError | null }[] = [];
  private isAwaitingLease = false;
  private isCheckingSeal = false;

  constructor(lease: ServingLease, again: Respond, end: Respond) {
    this.lease = lease;
    this.again = again;
    this.end = end;
  }

  get isEmpty(): boolean {
    return this.held.length === 0;
  }

  hold(io: VolumeIo, error: ArchipelagoError | null): void {
    this.held.push({ io, error });
    if (!this.isAwaitingLease) this.awaitLease();
    const { seal } = this.lease;
    if (!this.isCheckingSeal && seal?.isAllowed()) void this.checkSeal(seal);
  }

  /** Also called when the ownership has ended, in which case the I/O is returned without a response. */
  release(): void {
    const { held } = this;
    this.held = [];
    for (const { io, error } of held) this.again(io, error);
  }

  private awaitLease(): void {
    this.isAwaitingLease = true;
    this.lease.whenExtended((extended) => {
      this.isAwaitingLease = false;
      if (extended) this.release();
      // The lease's timeout is shared by all volumes, and must not fail I/O that the seal lets continue.
      else if (this.isCheckingSeal) this.awaitLease();
      else this.fail();
    });
  }

  /** Runs one check at a time. A check covers only the I/O that had completed before it started. */
  private async checkSeal(seal: SealCheck): Promise<void> {
    const { clock, timeoutMs } = seal;
    this.isCheckingSeal = true;
    let stalledSinceMs = clock.nowMs();
    while (this.held.length > 0 && seal.isAllowed()) {
      const { held } = this;
      const covered = held.length;
      const isProven = (await seal.isUnsealed()) && seal.isAllowed();
      if (this.held === held) {
        if (isProven) for (const { io, error } of held.splice(0, covered)) this.end(io, error);
        else if (clock.nowMs() - stalledSinceMs >= timeoutMs) this.fail();
        else await pause(clock, SEAL_RETRY_MS);
      }
      if (isProven || this.held !== held) stalledSinceMs = clock.nowMs();
    }
    this.isCheckingSeal = false;
  }

  private fail(): void {
    const { held } = this;
    this.held = [];
    const hint = 'see `archipelago cluster status`; the request may have been executed anyway';
    for (const { io } of held)
      this.end(io, new ArchipelagoError('unavailable', 'this node has had no lease for too long', { hint }));
  }
}
