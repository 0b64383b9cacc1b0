/**
 * The slots of a volume's write log in the maps pool. A slot is the object `writes.<volume>.<slot>`, with the attribute
 * `epoch`. The header's attribute `slots` is their count, as a big-endian u32.
 *
 * Invariant: the count is stored before the segment list has `SLOTS_MARK`, and the mark before the first slot exists.
 * A log without the mark therefore has no slots, and a marked log without a count is damaged.
 */
import { ArchipelagoError, type Epoch, type VolumeId, viewOf } from '../../base/index.ts';
import { volumeText } from '../errors.ts';
import type { SlotStore } from '../store.ts';
import { EVEN_WHEN_FULL, GUARD, HEADER, SET_SLOTS, STAMP, WRITE, WRITE_FULL, WRITES } from './binding.ts';
import type { RadosClient } from './client.ts';
import { MISSING } from './errors.ts';
import { readList, readObject, readSlotCount, SLOTS_MARK, sealOrCreate } from './volume-log.ts';

/** The `VolumeStore` that the slots belong to. */
export interface SlotsHost {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly hasSlotsMark: boolean;
  addSlotsMark(): Promise<void>;
  /** Fails once the store is closed, and otherwise delays its closing. */
  during<Result>(work: () => Promise<Result>): Promise<Result>;
  errorOf(result: number, what: string): ArchipelagoError;
}

/** Implements `BlockStore.readSlots`. */
export async function readSlots(client: RadosClient, volume: VolumeId): Promise<(Uint8Array | null)[]> {
  if (!(await readList(client, volume)).includes(SLOTS_MARK)) return [];
  const count = await readSlotCount(client, volume);
  if (count === null) throw lostCount(volume);
  return Promise.all(Array.from({ length: count }, (_, slot) => readObject(client, WRITES, volume, slot)));
}

function lostCount(volume: VolumeId): ArchipelagoError {
  return new ArchipelagoError('corrupt', `the header of ${volumeText(volume)} has lost its count of slots`, {
    hint: 'another program has modified objects in this pool; restore the volume from a backup',
  });
}

export class RadosSlots implements SlotStore {
  private readonly client: RadosClient;
  private readonly host: SlotsHost;

  constructor(client: RadosClient, host: SlotsHost) {
    this.client = client;
    this.host = host;
  }

  sealHeader(): Promise<number> {
    const { host } = this;
    return host.during(async () => {
      this.check(await this.send(HEADER, 0, GUARD | STAMP | EVEN_WHEN_FULL), 'sealing the header');
      const count = await readSlotCount(this.client, host.volume);
      if (count !== null || !host.hasSlotsMark) return count ?? 0;
      throw lostCount(host.volume);
    });
  }

  sealAndRead(slot: number): Promise<Uint8Array | null> {
    return this.host.during(async () => {
      const sealed = await this.send(WRITES, slot, GUARD | STAMP | EVEN_WHEN_FULL);
      if (sealed === MISSING) return null;
      this.check(sealed, `sealing slot ${slot}`);
      return readObject(this.client, WRITES, this.host.volume, slot);
    });
  }

  create(slot: number): Promise<void> {
    const { host } = this;
    return host.during(async () => {
      if (!host.hasSlotsMark) {
        await this.setCount(slot);
        await host.addSlotsMark();
      }
      await sealOrCreate(this.client, WRITES, host.volume, slot, host.epoch);
    });
  }

  setCount(count: number): Promise<void> {
    const bytes = new Uint8Array(4);
    viewOf(bytes).setUint32(0, count);
    return this.host.during(async () =>
      this.check(await this.send(HEADER, 0, GUARD | SET_SLOTS | EVEN_WHEN_FULL, bytes), 'counting the slots'),
    );
  }

  write(slot: number, position: number, bytes: Uint8Array, evenWhenFull: boolean): Promise<void> {
    const steps = GUARD | (position === 0 ? WRITE_FULL : WRITE) | (evenWhenFull ? EVEN_WHEN_FULL : 0);
    return this.host.during(async () =>
      this.check(await this.send(WRITES, slot, steps, bytes, position), `writing slot ${slot}`),
    );
  }

  private send(
    kind: number,
    slot: number,
    steps: number,
    bytes: Uint8Array | null = null,
    offset = 0,
  ): Promise<number> {
    const { volume, epoch } = this.host;
    return this.client.run((operation) => {
      operation.volume = volume;
      operation.kind = kind;
      operation.first = volume;
      operation.second = slot;
      operation.steps = steps;
      operation.epoch = epoch;
      operation.offset = offset;
      operation.bytes = bytes;
    });
  }

  private check(result: number, what: string): void {
    if (result < 0) throw this.host.errorOf(result, what);
  }
}
