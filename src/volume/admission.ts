/**
 * Where the I/O of clients here goes now: to whoever serves the volume, or into a queue as long as nobody does. What an
 * owner of before has not answered comes back, and goes to the next one.
 */
import { ArchipelagoError, type Clock } from '../base/index.ts';
import type { VolumeRecord } from '../registry/index.ts';
import type { Ownership } from './context.ts';
import { abandonedError, changes, type VolumeIo } from './device.ts';
import type { RemoteVolume } from './forwarding/remote-volume.ts';
import type { SentSequences } from './forwarding/sequences.ts';
import { HeldIo } from './held-io.ts';
import { ServedVolume } from './serving/served-volume.ts';

/** What is known of the volume at any time. */
export interface AdmittedVolume {
  readonly record: VolumeRecord;
  readonly removed: boolean;
  readonly ownership: Ownership | null;
  /** There are nodes whose clients may not change it. */
  readonly restricted: boolean;
  /** For whoever has waited in vain. */
  readonly whyNotServed: ArchipelagoError;
  changeRefusal(node: string): ArchipelagoError | null;
}

export interface AdmissionOptions {
  readonly node: string;
  readonly clock: Clock;
  readonly ioTimeoutMs: number;
}

export class Admission {
  /** Takes I/O now; null: it is held. */
  target: ServedVolume | RemoteVolume | null = null;
  /** Of the changes that are forwarded; null before the first session. */
  sequences: SentSequences | null = null;
  private readonly volume: AdmittedVolume;
  private readonly node: string;
  private readonly held: HeldIo;

  constructor(volume: AdmittedVolume, { node, clock, ioTimeoutMs }: AdmissionOptions) {
    this.volume = volume;
    this.node = node;
    this.held = new HeldIo(clock, ioTimeoutMs, () => this.failHeld(volume.whyNotServed));
  }

  /** Since when somebody waits; infinite while nobody does. */
  get heldSinceMs(): number {
    return this.held.sinceMs;
  }

  /** Takes a new I/O of a client here, within bounds. */
  submit(io: VolumeIo): void {
    io.sequence = 0;
    this.pass(io);
  }

  /** Also what was submitted before, and has no answer. */
  private pass(io: VolumeIo): void {
    if (this.volume.restricted && changes(io.kind)) {
      const refusal = this.volume.changeRefusal(this.node);
      if (refusal !== null) {
        this.sequences?.retire(io);
        io.done(refusal);
        return;
      }
    }
    if (this.target !== null) this.target.submit(io);
    else this.hold(io);
  }

  /** What is held goes there first. */
  open(target: ServedVolume | RemoteVolume): void {
    this.target = target;
    this.held.stopTimer();
    for (let io = this.held.shift(); io !== null; io = this.held.shift()) {
      if (target instanceof ServedVolume && io.sequence !== 0) this.passForwarded(io);
      else this.passHeld(io);
      if (this.target === null) break;
    }
  }

  /** Unless another one takes I/O by now. */
  close(target: ServedVolume | RemoteVolume): void {
    if (this.target === target) this.target = null;
  }

  private passHeld(io: VolumeIo): void {
    const fits = io.offset + io.length <= this.volume.record.sizeBytes;
    if (fits && !io.isAbandoned()) {
      this.pass(io);
      return;
    }
    this.sequences?.retire(io);
    io.done(
      fits
        ? abandonedError()
        : new ArchipelagoError('invalid-argument', 'past the end of the volume, which has shrunk'),
    );
  }

  /**
   * What was forwarded and has no answer is served here now: the owner before may have done it, and have said so in its
   * handover.
   */
  private passForwarded(io: VolumeIo): void {
    const { sequence } = io;
    this.sequences?.retire(io);
    if (this.volume.ownership?.answered.isDone(this.node, this.sequences?.origin ?? 0, sequence)) io.done(null);
    else this.passHeld(io);
  }

  private hold(io: VolumeIo): void {
    if (this.volume.removed) io.done(goneError(this.volume.record));
    else this.held.push(io);
  }

  /** What was under way when an ownership here ended. */
  takeBackRevoked(io: VolumeIo): void {
    if (!io.moved()) this.hold(io);
  }

  /** What was forwarded and has no answer. */
  takeBack(ios: readonly VolumeIo[]): void {
    this.held.putBack(ios);
    // An old session may end only after the volume has found its new place.
    if (this.target !== null && ios.length > 0) this.open(this.target);
  }

  failHeld(error: ArchipelagoError): void {
    for (let io = this.held.shift(); io !== null; io = this.held.shift()) {
      this.sequences?.retire(io);
      io.done(error);
    }
  }
}

export function goneError({ name }: VolumeRecord): ArchipelagoError {
  return new ArchipelagoError('not-found', `volume '${name}' was removed`);
}
