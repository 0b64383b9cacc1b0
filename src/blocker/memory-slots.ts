/** The slots of a write log in the memory driver. As on RADOS, the header and each slot are fenced separately. */
import { ArchipelagoError, assert, type Epoch, type VolumeId } from '../base/index.ts';
import { superseded, volumeText } from './errors.ts';
import type { SlotStore } from './store.ts';

interface StoredSlot {
  epoch: Epoch;
  /** The writes since the last replacement. */
  chunks: Uint8Array[];
  length: number;
}

/** The part of a stored log that slots use. */
export interface LogWithSlots {
  readonly epoch: Epoch;
  readonly slots: Map<number, StoredSlot>;
  slotCount: number;
}

/** The `VolumeStore` that the slots belong to. */
interface SlotsHost {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly isLogRemoved: boolean;
  promise<Result>(operation: () => Result): Promise<Result>;
}

/** Implements `BlockStore.readSlots`. */
export function readSlots(log: LogWithSlots | undefined): (Uint8Array | null)[] {
  return Array.from({ length: log?.slotCount ?? 0 }, (_, slot) => {
    const stored = log?.slots.get(slot);
    return stored === undefined ? null : Buffer.concat(stored.chunks);
  });
}

export class MemorySlots implements SlotStore {
  private readonly host: SlotsHost;
  private readonly log: LogWithSlots;

  constructor(host: SlotsHost, log: LogWithSlots) {
    this.host = host;
    this.log = log;
  }

  sealHeader(): Promise<number> {
    return this.host.promise(() => this.guard(this.log).slotCount);
  }

  sealAndRead(slot: number): Promise<Uint8Array | null> {
    return this.host.promise(() => {
      const stored = this.log.slots.get(slot);
      if (stored === undefined) return null;
      this.guard(stored).epoch = this.host.epoch;
      return Buffer.concat(stored.chunks);
    });
  }

  create(slot: number): Promise<void> {
    const { epoch } = this.host;
    return this.host.promise(() => {
      const stored = this.log.slots.get(slot);
      if (stored === undefined) this.log.slots.set(slot, { epoch, chunks: [], length: 0 });
      else this.guard(stored).epoch = epoch;
    });
  }

  setCount(count: number): Promise<void> {
    return this.host.promise(() => {
      this.guard(this.log).slotCount = count;
    });
  }

  write(slot: number, position: number, bytes: Uint8Array): Promise<void> {
    return this.host.promise(() => {
      const stored = this.guard(this.log.slots.get(slot));
      assert(position === 0 || position === stored.length, 'a write replaces a slot, or appends to it');
      if (position === 0) stored.chunks = [];
      stored.chunks.push(new Uint8Array(bytes));
      stored.length = position + bytes.byteLength;
    });
  }

  private guard<Target extends { readonly epoch: Epoch }>(target: Target | undefined): Target {
    const { volume, epoch, isLogRemoved } = this.host;
    if (target === undefined || isLogRemoved)
      throw new ArchipelagoError('stale-epoch', `the log of ${volumeText(volume)} or its slot has been removed`);
    if (target.epoch > epoch) throw superseded(volume, epoch, target.epoch);
    return target;
  }
}
