/**
 * Places frames in slots, and takes the slots over.
 *
 * The header of the volume's log *counts* the slots. A slot is created, then counted, and only then written, so a
 * counted slot that is missing was lost. A slot is *reusable* once a stored frame has a `start` beyond all its frames.
 *
 * Invariant: a slot has one operation in flight, and loses frames only while it is reusable. Once a new owner has
 * sealed the header and the counted slots, no earlier owner can store a frame.
 */
import { ArchipelagoError, EMPTY, SerialQueue } from '../../base/index.ts';
import type { SlotStore } from '../../blocker/index.ts';
import { damagedLog, type Frame, type FrameCodec, type FrameHeader, PAGE_BYTES } from './frames.ts';

/** The size of a slot that must be emptied before it takes another frame. */
const DAMAGED = Number.MAX_SAFE_INTEGER;

export interface SlotsOwner {
  /** The store has refused a write for lack of space. */
  storeFull(): void;
  stop(error: ArchipelagoError): void;
}

interface Slot {
  readonly index: number;
  bytes: number;
  /** The highest sequence number in the slot, or 0. */
  last: number;
  isBusy: boolean;
}

export class Slots {
  private readonly store: SlotStore;
  private readonly owner: SlotsOwner;
  private readonly maxOpenBytes: number;
  /** A longer slot takes no further frame. */
  private openBytes: number;
  private readonly slots: Slot[] = [];
  /** Counts that overtook each other would uncount a slot. */
  private readonly creations = new SerialQueue();
  private counted = 0;
  private storedStart = 1;
  private spareSlots = 0;
  private trimming: Promise<void> | null = null;
  private isStopped = false;

  constructor(store: SlotStore, owner: SlotsOwner, openBytes: number) {
    this.store = store;
    this.owner = owner;
    this.maxOpenBytes = openBytes;
    this.openBytes = openBytes;
  }

  /** Keeps the open and spare slots in proportion to the overlay's limit. */
  fitTo(limitBytes: number): void {
    this.openBytes = Math.min(this.maxOpenBytes, limitBytes / 4);
  }

  /** True if more than one empty frame keeps slots from being reused. Void frames do so too. */
  get retainsFrames(): boolean {
    return this.slots.reduce((sum, { bytes, last }) => (last < this.storedStart ? sum : sum + bytes), 0) > PAGE_BYTES;
  }

  /** Seals the log, and resolves to all its frames, in any order. `verifiesCount` also looks beyond the count. */
  async takeOver(codec: FrameCodec, verifiesCount = false): Promise<Frame[]> {
    this.counted = await this.store.sealHeader();
    const reads = Array.from({ length: this.counted }, (_, index) => this.store.sealAndRead(index));
    const contents = await Promise.all(reads);
    // Without a recorded end, only this reveals a count that is too low.
    if (verifiesCount && this.counted > 0 && (await this.store.sealAndRead(this.counted))?.byteLength)
      throw damagedLog(codec.logId, `slot ${this.counted} has frames, but is not counted`);
    // Reads are not fenced. If a later owner has reused slots between them, they show a log that never existed.
    if (this.counted > 0) await this.store.sealHeader();
    return contents.flatMap((content, index) => {
      if (content === null) throw damagedLog(codec.logId, `slot ${index} is missing`);
      return this.adopt(index, content.byteLength, codec.decode(index, content));
    });
  }

  /** Follows a `takeOver` that has found damage. Replaces missing slots, and resolves to the readable frames. */
  async salvage(codec: FrameCodec): Promise<Frame[]> {
    const { store } = this;
    const all: Frame[][] = [];
    // The count may be what is lost.
    for (let index = 0; ; index++) {
      const content = await store.sealAndRead(index);
      if (content === null && index >= this.counted) break;
      if (content === null) await store.create(index);
      const frames: Frame[] = [];
      try {
        codec.decode(index, content ?? EMPTY, frames);
      } catch (error) {
        if (!(error instanceof ArchipelagoError && error.code === 'corrupt')) throw error;
      }
      all.push(this.adopt(index, DAMAGED, frames));
    }
    this.counted = all.length;
    await store.setCount(this.counted);
    return all.flat();
  }

  private adopt(index: number, bytes: number, frames: Frame[]): Frame[] {
    const last = frames.reduce((highest, { sequence }) => Math.max(highest, sequence), 0);
    this.slots[index] = { index, bytes, last, isBusy: false };
    return frames;
  }

  /** Stores a frame, even in a full store: later frames may be stored already, and a gap would void them. */
  async append({ sequence, start }: FrameHeader, bytes: Uint8Array): Promise<void> {
    // A frame that needs no earlier one may be the last for long, and would keep a slot of old frames from being freed.
    const slot = (start < sequence ? this.findOpen() : undefined) ?? this.takeEmpty();
    const position = slot.bytes;
    slot.isBusy = true;
    slot.bytes += bytes.byteLength;
    slot.last = Math.max(slot.last, sequence);
    if (slot.index >= this.counted) await this.creations.run(() => this.create(slot.index));
    try {
      await this.store.write(slot.index, position, bytes, false);
    } catch (error) {
      if (!(error instanceof ArchipelagoError && error.code === 'no-space')) throw error;
      this.owner.storeFull();
      await this.store.write(slot.index, position, bytes, true);
    }
    slot.isBusy = false;
  }

  /** Records the `start` of a stored frame, and empties all but `spareSlots` of the reusable slots. */
  release(storedStart: number, spareSlots: number): void {
    if (storedStart === this.storedStart && spareSlots === this.spareSlots) return;
    this.storedStart = storedStart;
    this.spareSlots = spareSlots;
    this.trim();
  }

  async trimmed(): Promise<void> {
    while (this.trimming !== null) await this.trimming;
  }

  stop(): void {
    this.isStopped = true;
  }

  private findOpen(): Slot | undefined {
    return this.slots.find(({ isBusy, bytes }) => !isBusy && bytes > 0 && bytes <= this.openBytes);
  }

  private isReusable({ isBusy, last }: Slot): boolean {
    return !isBusy && last < this.storedStart;
  }

  private takeEmpty(): Slot {
    let slot = this.slots.find((each) => this.isReusable(each));
    if (slot === undefined) {
      slot = { index: this.slots.length, bytes: 0, last: 0, isBusy: false };
      this.slots.push(slot);
    }
    slot.bytes = 0;
    return slot;
  }

  private async create(index: number): Promise<void> {
    if (index > this.counted) throw new ArchipelagoError('unavailable', `slot ${this.counted} could not be created`);
    await this.store.create(index);
    // It may be left from a log whose header was lost.
    await this.store.write(index, 0, EMPTY, true);
    await this.store.setCount(index + 1);
    this.counted = index + 1;
  }

  /** Empties one slot at a time, so that appends find the others free. */
  private trim(): void {
    if (this.trimming !== null || this.isStopped) return;
    const slot = this.slots.filter((each) => each.bytes > 0 && this.isReusable(each))[this.spareSlots];
    if (slot === undefined) return;
    slot.isBusy = true;
    this.trimming = this.store.write(slot.index, 0, EMPTY, true).then(
      () => {
        this.trimming = null;
        slot.isBusy = false;
        slot.bytes = 0;
        this.trim();
      },
      (error: unknown) => {
        this.trimming = null;
        this.owner.stop(ArchipelagoError.from(error, `emptying slot ${slot.index}`));
      },
    );
  }
}
