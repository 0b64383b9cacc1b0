/**
 * Routes the I/O of local clients to the volume's owner, or holds it in a queue while no node serves the volume. I/O
 * that a previous owner did not acknowledge returns here and is sent to the next owner.
 */
import { ArchipelagoError, assert, type Clock } from '../base/index.ts';
import type { IoLimits, VolumeRecord } from '../registry/index.ts';
import type { Ownership } from './context.ts';
import { abandonedError, changes, IO_FLUSH, type Sender, type VolumeIo } from './device.ts';
import type { RemoteVolume } from './forwarding/remote-volume.ts';
import type { SentSequences } from './forwarding/sequences.ts';
import { HeldIo } from './held-io.ts';
import type { IoGrant, Tokens } from './limits/io-budget.ts';
import { Throttle } from './limits/throttle.ts';
import { ServedVolume } from './serving/served-volume.ts';

/** The current state of the volume, as far as admission needs it. */
export interface AdmittedVolume {
  readonly record: VolumeRecord;
  readonly removed: boolean;
  readonly ownership: Ownership | null;
  /** The clients of some nodes may not change the volume. */
  readonly restricted: boolean;
  /** The error for I/O that timed out in the queue. */
  readonly whyNotServed: ArchipelagoError;
  changeRefusal(node: string): ArchipelagoError | null;
  grantTokens(wanted: Tokens): IoGrant;
}

export interface AdmissionOptions {
  readonly node: string;
  readonly clock: Clock;
  readonly ioTimeoutMs: number;
}

export class Admission {
  /** The current destination of I/O; null while I/O is held. */
  target: ServedVolume | RemoteVolume | null = null;
  /** The sequence numbers of forwarded changes; null before the first session. */
  sequences: SentSequences | null = null;
  private readonly volume: AdmittedVolume;
  private readonly node: string;
  private readonly held: HeldIo;
  private readonly options: AdmissionOptions;
  /** Null unless the volume has I/O limits. */
  private throttle: Throttle | null = null;
  /** The number of delayed I/Os that wait for the check of their client. */
  private clientChecks = 0;
  /** The refusal of the latest record under which this node had no write access. */
  private lastRefusal: ArchipelagoError | null = null;

  constructor(volume: AdmittedVolume, options: AdmissionOptions) {
    const { node, clock, ioTimeoutMs } = options;
    this.options = options;
    this.volume = volume;
    this.node = node;
    this.held = new HeldIo(clock, ioTimeoutMs, () => this.failHeld(volume.whyNotServed));
  }

  /** The time since which I/O has been held; infinity if none is. */
  get heldSinceMs(): number {
    return this.held.sinceMs;
  }

  /** Accepts a new I/O from a local client. It must be within the volume's bounds. */
  submit(io: VolumeIo): void {
    io.sequence = 0;
    // A flush covers only acknowledged writes, so it need not wait behind throttled ones.
    if (this.throttle === null || io.kind === IO_FLUSH || this.isRefused(io)) this.pass(io);
    else this.throttle.submit(io);
  }

  /** Accepts an I/O that the limits do not apply to, or that they have already let through. */
  submitDelayed(io: VolumeIo): void {
    this.passDelayed(io);
  }

  get isThrottled(): boolean {
    return this.clientChecks > 0 || (this.throttle !== null && !this.throttle.isEmpty);
  }

  /** Must be called after each change of the volume's record. */
  setLimits(limits: IoLimits | undefined): void {
    const { throttle } = this;
    if (limits === undefined) this.throttle = null;
    else if (throttle === null) this.throttle = this.createThrottle(limits);
    else throttle.limits = limits;
    // A write whose node has lost write access must fail now, and not run after the node has regained it.
    if (this.volume.restricted) this.lastRefusal = this.volume.changeRefusal(this.node) ?? this.lastRefusal;
    throttle?.release((io) => limits === undefined || this.isRefused(io));
  }

  private createThrottle(limits: IoLimits): Throttle {
    const { volume, options } = this;
    return new Throttle(limits, {
      clock: options.clock,
      timeoutMs: options.ioTimeoutMs,
      timeoutError: () => volume.whyNotServed,
      requestTokens: (wanted) =>
        this.target instanceof ServedVolume ? volume.grantTokens(wanted) : (this.target?.requestTokens(wanted) ?? null),
      admit: (io) => this.passDelayed(io),
    });
  }

  /** Reads are checked too, because their completion lets the front end receive a dead client's further writes. */
  private passDelayed(io: VolumeIo): void {
    if (this.isRefused(io)) {
      this.resume(io);
      return;
    }
    const { lastRefusal } = this;
    this.clientChecks++;
    io.checkClient(() => {
      this.clientChecks--;
      if (this.lastRefusal !== lastRefusal && changes(io.kind)) this.finish(io, this.lastRefusal);
      else this.resume(io);
    });
  }

  private resume(io: VolumeIo): void {
    if (this.target instanceof ServedVolume && io.sequence !== 0) this.passForwarded(io);
    else this.passHeld(io);
  }

  private finish(io: VolumeIo, error: ArchipelagoError | null): void {
    this.sequences?.retire(io);
    io.done(error);
  }

  private isRefused(io: VolumeIo): boolean {
    return this.volume.restricted && changes(io.kind) && this.volume.changeRefusal(this.node) !== null;
  }

  /** Routes a new I/O, or an earlier one that is still unacknowledged. */
  private pass(io: VolumeIo): void {
    if (this.volume.restricted && changes(io.kind)) {
      const refusal = this.volume.changeRefusal(this.node);
      if (refusal !== null) {
        this.finish(io, refusal);
        return;
      }
    }
    const { target } = this;
    const { sender } = io;
    if (target === null) this.hold(io);
    else if (sender !== null && target instanceof ServedVolume && !this.isAdmittedHere(io, sender)) sender.claimFor(io);
    else target.submit(io);
  }

  private isAdmittedHere(io: VolumeIo, sender: Sender): boolean {
    const { ownership } = this.volume;
    assert(ownership !== null, 'a volume served here is owned');
    return ownership.gate.admits(io.kind, sender.idFor(io));
  }

  /** Routes I/O to `target`, starting with the held I/O. */
  open(target: ServedVolume | RemoteVolume): void {
    this.target = target;
    this.held.stopTimer();
    for (let io = this.held.shift(); io !== null; io = this.held.shift()) {
      this.passDelayed(io);
      if (this.target === null) break;
    }
    this.throttle?.resume();
  }

  /** Stops routing I/O to `target`, unless another target has already replaced it. */
  close(target: ServedVolume | RemoteVolume): void {
    if (this.target === target) this.target = null;
  }

  private passHeld(io: VolumeIo): void {
    if (io.offset + io.length > this.volume.record.sizeBytes)
      this.finish(io, new ArchipelagoError('invalid-argument', 'past the end of the volume, which has shrunk'));
    else if (io.isAbandoned()) this.finish(io, abandonedError());
    else this.pass(io);
  }

  /**
   * Serves a forwarded, unacknowledged change locally. The previous owner may have completed it and reported that in
   * the handover.
   */
  private passForwarded(io: VolumeIo): void {
    const { sequence } = io;
    this.sequences?.retire(io);
    if (this.volume.ownership?.completed.isDone(this.node, this.sequences?.origin ?? 0, sequence)) io.done(null);
    else this.passHeld(io);
  }

  private hold(io: VolumeIo): void {
    if (this.volume.removed) io.done(goneError(this.volume.record));
    else this.held.push(io);
  }

  /** Requeues I/O that was in flight when a local ownership ended. */
  takeBackRevoked(io: VolumeIo): void {
    if (!io.moved()) this.hold(io);
  }

  /** Requeues forwarded I/O that was not acknowledged. */
  takeBack(ios: readonly VolumeIo[]): void {
    this.held.putBack(ios);
    // An old session may end after the new target is already open.
    if (this.target !== null && ios.length > 0) this.open(this.target);
  }

  failHeld(error: ArchipelagoError): void {
    for (let io = this.held.shift(); io !== null; io = this.held.shift()) this.finish(io, error);
  }
}

export function goneError({ name }: VolumeRecord): ArchipelagoError {
  return new ArchipelagoError('not-found', `volume '${name}' was removed`, { reason: 'volume-removed' });
}
