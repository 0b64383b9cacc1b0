/** A page store and shorthands for map changes, for the map tests. */
import fc from 'fast-check';
import { expect } from 'vitest';
import { ArchipelagoError, type ErrorCode, type Generation, type PageRef } from '../../../src/base/index.ts';
import { type BlockMap, END, MISSING, type MissingPage, PARTIAL } from '../../../src/mapper/core/block-map.ts';
import type { Checkpoint } from '../../../src/mapper/core/checkpoint.ts';
import { type BlockEntry, plainEntry, withUnits } from '../../../src/mapper/core/entry.ts';
import { fromBitmapForm } from '../../../src/mapper/core/entry-codec.ts';
import type { BlockId } from '../../../src/mapper/core/id-set.ts';
import { type EntryChange, entryChange, recordedEntry } from '../../../src/mapper/core/types.ts';

/** A journal record, or a placed entry. */
export type Change = EntryChange | { readonly kind: 'placed'; readonly index: number; readonly object: BlockId };
/** The generation of a plain entry, the block object of a placed one, or a partial entry. */
export type Entry = number | BlockId | BlockEntry;

export const generation = (value: number): Generation => value as Generation;
export const plain = (index: number, value: number): EntryChange => ({
  kind: 'plain',
  index,
  generation: generation(value),
});
export const absent = (index: number): EntryChange => ({ kind: 'absent', index });
export const truncate = (index: number): EntryChange => ({ kind: 'truncate', index });

export function placed(index: number, value: number, objectIndex: number): Change {
  return { kind: 'placed', index, object: { generation: generation(value), index: objectIndex } };
}

/** A partial entry whose base has any index. */
export function placedPartial(index: number, value: number, base: number, baseIndex: number, low = 1): EntryChange {
  return { kind: 'partial', index, entry: partialEntry(index, value, base, low, 0, baseIndex) };
}

export function partialEntry(
  index: number,
  value: number,
  base: number,
  presenceLow = 1,
  presenceHigh = 0,
  baseIndex = index,
): BlockEntry {
  const form = { generation: generation(value), base: generation(base), baseIndex, presenceLow, presenceHigh };
  return fromBitmapForm(index, form);
}

export function partial(index: number, value: number, base: number, presenceLow = 1, presenceHigh = 0): EntryChange {
  return { kind: 'partial', index, entry: partialEntry(index, value, base, presenceLow, presenceHigh) };
}

/** An entry over a base of generation 1. Generations 2, 3 and so on have each written one list of units. */
export function agedEntry(index: number, writes: readonly (readonly number[])[], baseIndex = index): BlockEntry {
  let entry = plainEntry({ generation: generation(1), index: baseIndex });
  for (const [at, units] of writes.entries()) {
    const ranges = units.map((first) => ({ first, end: first + 1 }));
    entry = withUnits(entry, { generation: generation(2 + at), index }, ranges);
  }
  return entry;
}

export const aged: (...entry: Parameters<typeof agedEntry>) => EntryChange = (index, ...rest) =>
  entryChange(index, agedEntry(index, ...rest));

/** The `writes` of `agedEntry`, sparse or dense enough for each form of a layout. */
export const anyWrites = fc.array(
  fc
    .tuple(fc.nat(1023), fc.constantFrom(1, 3, 37), fc.constantFrom(1, 2, 16, 32, 200))
    .map(([first, stride, length]) => Array.from({ length }, (_, at) => (first + at * stride) % 1024)),
  { minLength: 1, maxLength: 7 },
);

export class PageStore {
  readonly pages = new Map<string, Uint8Array>();
  reads = 0;
  nextSequence = 1;
  bytesWritten = 0;

  read(ref: PageRef): Uint8Array {
    const bytes = this.pages.get(`${ref.generation}.${ref.sequence}`);
    if (bytes === undefined) throw new Error(`no page ${ref.generation}.${ref.sequence}`);
    this.reads++;
    return bytes;
  }

  write(checkpoint: Checkpoint): void {
    for (const page of checkpoint.pages) {
      const name = `${page.generation}.${page.sequence}`;
      expect(this.pages.has(name)).toBe(false);
      this.pages.set(name, page.bytes);
      this.bytesWritten += page.bytes.byteLength;
    }
    this.nextSequence = checkpoint.nextSequence;
  }

  /** Checkpoints the map, writes the pages and reports them as written. */
  checkpoint(map: BlockMap, name = generation(1)): Checkpoint {
    const checkpoint = map.checkpoint(name, this.nextSequence);
    this.write(checkpoint);
    map.written(checkpoint);
    return checkpoint;
  }

  apply(map: BlockMap, ...changes: Change[]): void {
    for (const change of changes) {
      const apply = () => (change.kind === 'placed' ? map.place(change.index, change.object) : map.apply(change));
      for (let missing = apply(); missing !== null; missing = apply()) this.load(map, missing);
    }
  }

  load(map: BlockMap, missing: MissingPage): void {
    map.install(missing, this.read(missing));
  }

  /** Returns 0 for an absent entry. */
  get(map: BlockMap, index: number): Entry {
    for (;;) {
      const value = map.generationOf(index);
      if (value === PARTIAL) return map.entryOf(index)!;
      if (value > 0 && map.objectIndexOf(index) !== index)
        return { generation: generation(value), index: map.objectIndexOf(index) };
      if (value !== MISSING) return value;
      this.load(map, map.missing(index));
    }
  }

  next(map: BlockMap, index: number): number {
    for (;;) {
      const next = map.nextAllocated(index);
      if (next !== MISSING) return next;
      this.load(map, map.nextMissing(index));
    }
  }

  /** Returns all entries of the map. */
  entries(map: BlockMap): Map<number, Entry> {
    const entries = new Map<number, Entry>();
    for (let index = this.next(map, 0); index !== END; index = this.next(map, index + 1))
      entries.set(index, this.get(map, index));
    return entries;
  }
}

/** The reference model of a map. */
export class NaiveMap {
  readonly entries = new Map<number, Entry>();

  apply(change: Change): void {
    if (change.kind === 'absent') this.entries.delete(change.index);
    else if (change.kind === 'plain') this.entries.set(change.index, change.generation);
    else if (change.kind === 'placed')
      this.entries.set(change.index, change.object.index === change.index ? change.object.generation : change.object);
    else if (change.kind === 'partial') this.entries.set(change.index, recordedEntry(change));
    else if (change.kind === 'truncate') {
      for (const index of this.entries.keys()) if (index >= change.index) this.entries.delete(index);
    }
  }

  sorted(): Map<number, Entry> {
    return new Map([...this.entries].sort((a, b) => a[0] - b[0]));
  }
}

/** Returns the code of the error that `work` throws. Fails if it throws nothing or another type of error. */
export function codeOf(work: () => unknown): ErrorCode {
  try {
    work();
  } catch (error) {
    if (error instanceof ArchipelagoError) return error.code;
    throw error;
  }
  throw new Error('nothing was thrown');
}
