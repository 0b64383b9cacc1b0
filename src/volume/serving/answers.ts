/**
 * What a served volume has under way, and how that ends: with an answer as long as the lease holds, or given back when
 * the ownership is over. A drain waits here for the last of it.
 */
import { ArchipelagoError } from '../../base/index.ts';
import type { OpenMap } from '../../mapper/index.ts';
import { IO_FLUSH, IO_READ, type VolumeIo } from '../device.ts';
import type { ServingLease } from '../lease.ts';
import type { IoMeter } from '../meter.ts';
import { HeldAnswers } from './held-answers.ts';

/** Null for a snapshot: nothing changes, and no lease is needed. */
type Owned = { readonly map: OpenMap; readonly lease: ServingLease } | null;

export class Answers {
  /** Of I/O, the parts of a split one count as one; and of what else a drain waits for. */
  underWay = 0;
  admitting = true;
  /** Told when an I/O has failed because the map can serve no more: only a takeover tells what the store holds. */
  onFailed: (() => void) | null = null;
  private readonly owned: Owned;
  private readonly meter: IoMeter | null;
  private readonly held: HeldAnswers | null;
  private drainWaiters: (() => void)[] = [];
  /** Set when the ownership has ended: takes back what was submitted under it. */
  private takeBack: ((io: VolumeIo) => void) | null = null;

  constructor(owned: Owned, meter: IoMeter | null) {
    this.owned = owned;
    this.meter = meter;
    this.held = owned && new HeldAnswers(owned.lease, this.answer.bind(this), this.end.bind(this));
  }

  /** The ownership has ended. */
  get revoked(): boolean {
    return this.takeBack !== null;
  }

  /** From here on nothing is admitted; resolves when nothing is under way any more. */
  drain(): Promise<void> {
    this.admitting = false;
    return new Promise((resolve) => {
      this.drainWaiters.push(resolve);
      this.tellDrained();
    });
  }

  /** Nothing is answered any more: `takeBack` gets each I/O when the store is done with it. */
  revoke(takeBack: (io: VolumeIo) => void): void {
    this.takeBack = takeBack;
  }

  /** What waits for a lease need not wait for one any more. */
  releaseHeld(): void {
    this.held?.release();
  }

  /** Something that was under way has ended, and nobody is told. */
  ended(): void {
    this.underWay--;
    this.tellDrained();
  }

  /** The store is done with a whole I/O. */
  finish(io: VolumeIo, error: ArchipelagoError | null): void {
    if (io.fua && error === null && io.kind !== IO_READ) this.answerDurable(io);
    else this.answer(io, error);
  }

  answerDurable(io: VolumeIo): void {
    if (!this.owned) {
      this.answer(io, null);
      return;
    }
    const beganMs = this.meter?.nowMs() ?? 0;
    this.owned.map.flush().then(
      () => {
        this.meter?.stored(IO_FLUSH, beganMs);
        this.answer(io, null);
      },
      (error: unknown) => this.answer(io, ArchipelagoError.from(error, 'flush')),
    );
  }

  /** The last step before a client hears anything: after the store has answered, the lease must still hold. */
  answer(io: VolumeIo, error: ArchipelagoError | null): void {
    if (this.held !== null && !this.takeBack && !this.owned?.lease.valid) this.held.hold(io, error);
    else this.end(io, error);
  }

  private end(io: VolumeIo, error: ArchipelagoError | null): void {
    this.underWay--;
    if (this.takeBack) {
      // What was found here does not hold for whoever serves it next.
      io.hole = false;
      this.takeBack(io);
    } else {
      io.done(error);
    }
    // After the answer: an ownership that ends takes back what has none, and a flush that has failed must not succeed
    // at the next owner.
    if (error !== null && this.owned?.map.failed) this.onFailed?.();
    this.tellDrained();
  }

  private tellDrained(): void {
    if (this.underWay > 0 || this.admitting) return;
    const waiters = this.drainWaiters;
    this.drainWaiters = [];
    for (const waiter of waiters) waiter();
  }
}
