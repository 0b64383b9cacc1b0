/**
 * Numbers the block objects, pages and logs that one pass of a space scan finds, in the order of their discovery. The
 * blocks of a map therefore have mostly consecutive numbers, and a set of them takes few runs.
 */
import { forEachBounded, type Generation, nextTurn, type VolumeId } from '../../base/index.ts';
import type { CollectedKind, ObjectName, SpaceMeter } from '../../blocker/index.ts';
import { type Runs, RunsBuilder } from './runs.ts';

/** The share of the store that one pass covers: the items whose hash leaves this remainder. */
export interface StoreShare {
  readonly divisor: number;
  readonly remainder: number;
}

/** The pass does not fit into its memory. */
export class InventoryOverflow extends Error {}

/** Measured memory, rounded up. An item's includes its part of the arrays that the tally needs. */
const ITEM_BYTES = 88;
const GENERATION_BYTES = 320;
const RUNS_BYTES = 384;
/** This many consecutive indexes belong to the same share, to keep runs long. */
const STRIPE = 1024;
const BATCH = 256;
const PARALLEL = 4;

interface GenerationItems {
  /** By index. */
  readonly numbers: Map<number, number>;
  /** The number of the generation's overhead in the store, or null if another share has it. */
  readonly overhead: number | null;
}

export class Inventory {
  private readonly share: StoreShare;
  private freeBytes: number;
  private readonly generations: Record<CollectedKind, Map<Generation, GenerationItems>> = {
    object: new Map(),
    page: new Map(),
  };
  private readonly logs = new Map<VolumeId, number>();
  private count = 0;

  constructor(share: StoreShare, memoryBytes: number) {
    this.share = share;
    this.freeBytes = memoryBytes;
  }

  /** Adds an item, and its generation's overhead, to the inventory and to `set`, as far as they are in the share. */
  add(kind: CollectedKind, generation: Generation, index: number, set: ItemSet | null): void {
    const hasItem = this.covers(generation, Math.floor(index / STRIPE));
    let items = this.generations[kind].get(generation);
    if (items === undefined) {
      const hasOverhead = this.covers(generation, 0);
      if (!hasItem && !hasOverhead) return;
      this.charge(GENERATION_BYTES);
      items = { numbers: new Map(), overhead: hasOverhead ? this.nextNumber() : null };
      this.generations[kind].set(generation, items);
    }
    if (hasItem && !items.numbers.has(index)) items.numbers.set(index, this.nextNumber());
    set?.include(items, index);
  }

  /** Like `add`, but only for what the inventory has already. */
  addIfKnown(kind: CollectedKind, generation: Generation, index: number, set: ItemSet): void {
    const items = this.generations[kind].get(generation);
    if (items !== undefined) set.include(items, index);
  }

  addLog(id: VolumeId, set: ItemSet | null): void {
    if (!this.covers(id, 0)) return;
    if (!this.logs.has(id)) this.logs.set(id, this.nextNumber());
    set?.runs.add(this.logs.get(id)!);
  }

  /** Counts a set against the memory limit. */
  retain(runs: Runs): Runs {
    this.charge(RUNS_BYTES + runs.byteLength);
    return runs;
  }

  /** Returns the size of each item, by its number. */
  async measure(meter: SpaceMeter, report: (done: number, total: number) => void): Promise<Float64Array> {
    const sizes = new Float64Array(this.count);
    let done = 0;
    let turnAt = BATCH;
    await forEachBounded(this.measurements(meter), PARALLEL, async ([numbers, measure]) => {
      for (const [place, bytes] of (await measure()).entries()) sizes[numbers[place]!] = bytes;
      done += numbers.length;
      if (done < turnAt) return;
      turnAt = done + BATCH;
      report(done, this.count);
      await nextTurn();
    });
    return sizes;
  }

  private *measurements(meter: SpaceMeter): Generator<[numbers: number[], measure: () => Promise<number[]>]> {
    for (const [id, number] of this.logs) yield [[number], () => Promise.all([meter.sizeOfLog(id)])];
    for (const kind of ['page', 'object'] as const) {
      let numbers: number[] = [];
      let names: ObjectName[] = [];
      for (const [generation, items] of this.generations[kind]) {
        if (items.overhead !== null) yield [[items.overhead], () => Promise.all([meter.overheadOf(kind, generation)])];
        for (const [index, number] of items.numbers) {
          numbers.push(number);
          if (names.push({ generation, index }) < BATCH) continue;
          yield [numbers, meter.sizesOf.bind(meter, kind, names)];
          [numbers, names] = [[], []];
        }
      }
      yield [numbers, meter.sizesOf.bind(meter, kind, names)];
    }
  }

  private covers(id: number, stripe: number): boolean {
    const { divisor, remainder } = this.share;
    if (divisor === 1) return true;
    return (Math.imul(Math.imul(id, 0x85eb_ca6b) ^ stripe, 0x9e37_79b1) >>> 16) % divisor === remainder;
  }

  private nextNumber(): number {
    this.charge(ITEM_BYTES);
    return this.count++;
  }

  private charge(bytes: number): void {
    this.freeBytes -= bytes;
    if (this.freeBytes < 0) throw new InventoryOverflow();
  }
}

/** A growing set of items. */
export class ItemSet {
  readonly runs = new RunsBuilder();
  private readonly generations = new Set<GenerationItems>();

  include(items: GenerationItems, index: number): void {
    if (items.overhead !== null && !this.generations.has(items)) {
      this.generations.add(items);
      this.runs.add(items.overhead);
    }
    const number = items.numbers.get(index);
    if (number !== undefined) this.runs.add(number);
  }
}
