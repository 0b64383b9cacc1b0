/** The slots of a write log. As on RADOS, each operation is atomic, and each slot is fenced separately. */
import { ArchipelagoError } from '../../../src/base/index.ts';
import type { SlotStore } from '../../../src/blocker/index.ts';
import { NOTHING, type OperationKind } from './operation.ts';
import type { SimVolumeStore } from './volume-store.ts';

interface StoredSlot {
  epoch: number;
  /** The writes since the last replacement. */
  chunks: Uint8Array[];
}

export interface StoredSlots {
  count: number;
  readonly objects: Map<number, StoredSlot>;
}

export class SimSlots implements SlotStore {
  private readonly owner: SimVolumeStore;
  private readonly stored: StoredSlots;

  constructor(owner: SimVolumeStore, stored: StoredSlots) {
    this.owner = owner;
    this.stored = stored;
  }

  sealHeader(): Promise<number> {
    return this.request('cut', () => this.guardHeader().count);
  }

  async sealAndRead(slot: number): Promise<Uint8Array | null> {
    const object = await this.request('cut', () => (this.stored.objects.has(slot) ? this.seal(slot) : null));
    return object && this.request('read', () => Buffer.concat(object.chunks));
  }

  create(slot: number): Promise<void> {
    const { objects } = this.stored;
    return this.request('cut', () => {
      if (!objects.has(slot)) objects.set(slot, { epoch: this.owner.epoch, chunks: [] });
      this.seal(slot);
    });
  }

  setCount(count: number): Promise<void> {
    return this.request('cut', () => {
      this.guardHeader().count = count;
    });
  }

  write(slot: number, position: number, bytes: Uint8Array, evenWhenFull: boolean): Promise<void> {
    const { disk, faults, prng } = this.owner.store;
    const copy = new Uint8Array(bytes);
    return this.request(evenWhenFull ? 'cut' : 'write', () => {
      const object = this.guard(slot);
      if (disk.isFull && !evenWhenFull) throw new ArchipelagoError('no-space', 'simulated: full');
      if (position === 0) object.chunks = [];
      if (position !== object.chunks.reduce((sum, chunk) => sum + chunk.byteLength, 0))
        throw new Error('a write replaces a slot, or appends to it');
      object.chunks.push(copy);
      // The error stops the volume, so it is rarer than that of a journal append.
      if (faults.ambiguousAppend && prng.chance(faults.ambiguousAppend / 10))
        throw new ArchipelagoError('io-error', 'simulated: the outcome of the append is unknown');
    });
  }

  private guardHeader(): StoredSlots {
    if (this.owner.isSuperseded) throw this.owner.supersededError;
    return this.stored;
  }

  private guard(slot: number): StoredSlot {
    const object = this.stored.objects.get(slot);
    if (object === undefined) throw new ArchipelagoError('stale-epoch', 'simulated: the slot has been removed');
    if (object.epoch > this.owner.epoch) throw this.owner.supersededError;
    return object;
  }

  private seal(slot: number): StoredSlot {
    return Object.assign(this.guard(slot), { epoch: this.owner.epoch });
  }

  private request<Result>(kind: OperationKind, execute: () => Result): Promise<Result> {
    return new Promise((resolve, reject) => {
      let result: Result;
      const land = () => {
        try {
          result = execute();
          return null;
        } catch (error) {
          if (error instanceof ArchipelagoError) return error;
          throw error;
        }
      };
      const storeDone = (error: ArchipelagoError | null) => (error === null ? resolve(result) : reject(error));
      if (this.owner.submit({ storeDone }, kind, land, NOTHING)) storeDone(null);
    });
  }
}
