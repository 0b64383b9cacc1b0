/**
 * Tracks and completes the I/O in flight on a served volume. An I/O gets a response while the lease is valid, and is
 * returned to its submitter when the ownership ends. A drain waits here for the last one.
 */
import { ArchipelagoError } from '../../base/index.ts';
import type { OpenMap } from '../../mapper/index.ts';
import { changes, IO_FLUSH, IO_READ, type VolumeIo } from '../device.ts';
import type { ServingLease } from '../lease.ts';
import type { IoMeter } from '../meter.ts';
import { FlushPredictor } from './flush-predictor.ts';
import { HeldResponses } from './held-responses.ts';

/** Null for a snapshot, which is immutable and needs no lease. */
type Owned = { readonly map: OpenMap; readonly lease: ServingLease } | null;

export class Responses {
  /** I/O in flight, counting a split I/O once, plus the other operations that a drain waits for. */
  inFlight = 0;
  /** The admitted changes that have no response yet, including those that wait for free space. */
  changesInFlight = 0;
  admitting = true;
  /** A mark has found the log sealed, so the volume must be given up. */
  isSealed = false;
  /** Called when an I/O fails because the map has stopped. Only a takeover can determine the state in the store. */
  onFailed: (() => void) | null = null;
  private readonly owned: Owned;
  private readonly meter: IoMeter | null;
  private readonly held: HeldResponses | null;
  private readonly unstarted: HeldResponses | null;
  /** Null if a flush has nothing to sync. */
  private readonly predictor: FlushPredictor | null;
  /** The flush that started early, until a client's flush uses it or another write completes. */
  private earlyFlush: Promise<void> | null = null;
  private drainWaiters: (() => void)[] = [];
  /** Set when the ownership has ended; receives the I/O that was submitted under it. */
  private takeBack: ((io: VolumeIo) => void) | null = null;

  constructor(owned: Owned, meter: IoMeter | null, start: (io: VolumeIo) => void) {
    this.owned = owned;
    this.meter = meter;
    this.predictor = owned === null || owned.map.store.isExact ? null : new FlushPredictor();
    this.held = owned && new HeldResponses(owned.lease, this.respond.bind(this), this.end.bind(this));
    const proceed = (io: VolumeIo, error: ArchipelagoError | null) =>
      error !== null || this.revoked ? this.end(io, error) : start(io);
    const retry = (io: VolumeIo) => this.holdChange(io) || proceed(io, null);
    this.unstarted = owned && new HeldResponses(owned.lease, retry, proceed);
  }

  /**
   * Returns true if a change must wait for the lease or a seal check. A seal does not reject writes, so a fenced or
   * disconnected client could otherwise change the volume until the next takeover. Later changes wait behind it.
   */
  holdChange(io: VolumeIo): boolean {
    if (this.unstarted === null || this.revoked || (this.owned?.lease.valid && this.unstarted.isEmpty)) return false;
    this.unstarted.hold(io, null);
    return true;
  }

  /** The ownership has ended. */
  get revoked(): boolean {
    return this.takeBack !== null;
  }

  /** Stops admitting I/O, and resolves when none is in flight. */
  drain(): Promise<void> {
    this.admitting = false;
    return new Promise((resolve) => {
      this.drainWaiters.push(resolve);
      this.notifyDrained();
    });
  }

  /** Stops responding. `takeBack` receives each I/O once the store has completed it. */
  revoke(takeBack: (io: VolumeIo) => void): void {
    this.takeBack = takeBack;
  }

  /** Releases the responses and changes that are waiting for a lease. */
  releaseHeld(): void {
    this.held?.release();
    this.unstarted?.release();
  }

  /** Ends an operation that has no response. */
  ended(): void {
    this.inFlight--;
    this.notifyDrained();
  }

  /** A discard is advisory. An error would end the guest's fstrim, or pause the guest, when space is needed most. */
  excusesDiscard(io: VolumeIo, error: ArchipelagoError | null): boolean {
    return error?.code === 'no-space' && io.isDiscard && !this.owned?.map.failed;
  }

  /** Called when the store has completed an I/O. A part has no response, and reports to its submitter. */
  finish(io: VolumeIo, error: ArchipelagoError | null): void {
    if (io.part) {
      io.done(error);
      return;
    }
    if (io.kind !== IO_READ) this.earlyFlush = null;
    if (error !== null || io.kind === IO_READ) this.respond(io, error);
    else if (io.fua) this.respondWhenDurable(io);
    else {
      if (this.predictor?.recordWrite()) this.flushEarly();
      this.respond(io, null);
    }
  }

  private flushEarly(): void {
    if (!this.owned || !this.admitting || this.revoked) return;
    this.inFlight++;
    this.earlyFlush = this.owned.map.flush();
    this.earlyFlush.then(
      () => this.ended(),
      () => {
        // The error stops the map, and the client's flush reports it, here or at the next owner.
        if (this.owned?.map.failed) this.onFailed?.();
        this.ended();
      },
    );
  }

  respondWhenDurable(io: VolumeIo): void {
    if (!this.owned) {
      this.respond(io, null);
      return;
    }
    if (io.kind === IO_FLUSH) this.predictor?.recordFlush();
    else this.predictor?.recordFuaWrite();
    const beganMs = this.meter?.nowMs() ?? 0;
    const { map } = this.owned;
    const flushed = this.earlyFlush === null || map.failed ? map.flush() : this.earlyFlush;
    this.earlyFlush = null;
    flushed.then(
      () => {
        this.meter?.stored(IO_FLUSH, beganMs);
        this.respond(io, null);
      },
      (error: unknown) => this.respond(io, ArchipelagoError.from(error, 'flush')),
    );
  }

  /**
   * The last step before the client gets a response: the lease must still be valid after the store has completed the
   * I/O.
   */
  respond(io: VolumeIo, error: ArchipelagoError | null): void {
    if (this.held !== null && !this.takeBack && !this.owned?.lease.valid) this.held.hold(io, error);
    else this.end(io, error);
  }

  private end(io: VolumeIo, error: ArchipelagoError | null): void {
    this.inFlight--;
    if (changes(io.kind)) this.changesInFlight--;
    if (this.takeBack) {
      // This result is not valid for the next owner.
      io.hole = false;
      this.takeBack(io);
    } else {
      io.done(error);
    }
    // Must follow the response: an ending ownership returns unacknowledged I/O, and a failed flush must not succeed at
    // the next owner.
    if (error !== null && this.owned?.map.failed) this.onFailed?.();
    this.notifyDrained();
  }

  private notifyDrained(): void {
    if (this.inFlight > 0 || this.admitting) return;
    const waiters = this.drainWaiters;
    this.drainWaiters = [];
    for (const waiter of waiters) waiter();
  }
}
