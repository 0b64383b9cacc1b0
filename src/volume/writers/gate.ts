/** The owner's side of `rule.ts`, for one ownership: admits the writer's changes, issues tickets and records claims. */
import { SerialQueue } from '../../base/index.ts';
import type { WriterRecord } from '../../mapper/index.ts';
import { IO_FLUSH, IO_READ, type IoKind } from '../device.ts';
import { confirmOwnership } from '../serving/allocation.ts';
import type { ServedVolume } from '../serving/served-volume.ts';
import { type Claimant, type FlushPosition, mayClaim, NO_CLIENT, termOf } from './rule.ts';

export const WRITER_ACTIONS = ['observe', 'ticket', 'claim'] as const;

export interface WriterRequest extends Claimant {
  readonly action: (typeof WRITER_ACTIONS)[number];
}

/** The state after a request. A claim has succeeded if its client is the writer, or if the volume `isExempt`. */
export interface WriterState {
  readonly writer: WriterRecord | null;
  readonly isExempt: boolean;
  /** Changes are in flight. A ticket is valid only once they have completed. */
  readonly isChanging: boolean;
  readonly position: FlushPosition;
  /** The number of the last flush of another client, or 0 if a change has followed it. */
  readonly markingFlush: number;
}

export class WriterGate {
  private readonly served: ServedVolume;
  private readonly volume: { readonly allowsManyWriters: boolean };
  /** The writer, as long as nobody has a ticket for its term. */
  private admitted: number;
  /** A ticket is issued only for a durable term. */
  private readonly turns = new SerialQueue();
  private flushes = 1;
  private lastFlusher = NO_CLIENT;
  private lastFlush = 1;
  /** The last flush that was not sent by `lastFlusher`. */
  private otherFlush = 1;

  /** `isOpen` may be true only if the previous owner has handed its open gate over. */
  constructor(served: ServedVolume, volume: { readonly allowsManyWriters: boolean }, isOpen: boolean) {
    this.served = served;
    this.volume = volume;
    this.admitted = (isOpen && served.map.writer?.client) || NO_CLIENT;
  }

  /** True if the writer needs no claim for its next change. */
  get isOpen(): boolean {
    return this.admitted !== NO_CLIENT;
  }

  /** Returns false if the client must claim the volume first. Otherwise the I/O must be submitted at once. */
  admits(kind: IoKind, client: number): boolean {
    if (kind === IO_READ || client === NO_CLIENT) return true;
    if (kind === IO_FLUSH) {
      if (client !== this.lastFlusher) this.otherFlush = this.lastFlush;
      this.lastFlusher = client;
      this.lastFlush = ++this.flushes;
      return true;
    }
    if (client !== this.admitted && !this.volume.allowsManyWriters) return false;
    this.lastFlush = 0;
    this.otherFlush = 0;
    return true;
  }

  /** Serves a client of `node`. Rejects with `stale-epoch` if the volume is not served here now. */
  async serve(request: WriterRequest, node: string): Promise<WriterState> {
    const state =
      request.action === 'observe' ? this.stateFor(request) : await this.turns.run(() => this.change(request, node));
    // A term that a deposed owner reports may be outdated, or lost.
    await confirmOwnership(this.served);
    return state;
  }

  private async change(request: WriterRequest, node: string): Promise<WriterState> {
    if (request.action === 'ticket') this.admitted = NO_CLIENT;
    else if (request.id !== this.admitted && !this.volume.allowsManyWriters) await this.claim(request, node);
    return this.stateFor(request);
  }

  private async claim(claimant: Claimant, node: string): Promise<void> {
    const { served } = this;
    if (!mayClaim(claimant, served.map.writer)) return;
    this.admitted = NO_CLIENT;
    await confirmOwnership(served);
    const term = { epoch: served.epoch, count: termOf(served.map.writer).count + 1 };
    await served.recordWriter({ term, client: claimant.id, node });
    this.admitted = claimant.id;
  }

  private stateFor({ id }: Claimant): WriterState {
    const { served } = this;
    return {
      writer: served.map.writer,
      isExempt: this.volume.allowsManyWriters,
      isChanging: served.isChanging,
      position: { epoch: served.epoch, flushes: this.flushes },
      markingFlush: id === this.lastFlusher ? this.otherFlush : this.lastFlush,
    };
  }
}
