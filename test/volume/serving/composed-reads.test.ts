/** Reads of a partial block, which come from several objects. */
import { setImmediate as turn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { ArchipelagoError, type Generation } from '../../../src/base/index.ts';
import type { BlockObject, ObjectRange, StoreWaiter } from '../../../src/blocker/index.ts';
import { plainEntry, withUnits } from '../../../src/mapper/index.ts';
import { readComposed } from '../../../src/volume/serving/composed-reads.ts';

const UNIT = 2;

/** Each digit of `layout` is the generation of a unit's source, and every byte of that source. */
function compose(layout: string) {
  const operations: { name: string; waiter: StoreWaiter; end(error: ArchipelagoError | null): void }[] = [];
  let entry = plainEntry({ generation: 1 as Generation, index: 0 });
  for (const generation of [2, 3] as Generation[]) {
    const units = [...layout].flatMap((digit, first) =>
      Number(digit) === generation ? { first, end: first + 1 } : [],
    );
    entry = withUnits(entry, { generation, index: 0 }, units);
  }
  const sources = entry.sources.map(({ generation, index }): BlockObject => {
    const readRanges = (ranges: readonly ObjectRange[], waiter: StoreWaiter) => {
      operations.push({
        name: `${generation}: ${ranges.map(({ offset, bytes }) => `${offset}+${bytes.length}`).join(' ')}`,
        waiter,
        end(error) {
          for (const { bytes } of ranges) bytes.fill(generation);
          waiter.storeDone(error);
        },
      });
      return false;
    };
    return {
      generation,
      index,
      release: () => undefined,
      readRanges,
      read: (offset, bytes, waiter) => readRanges([{ offset, bytes }], waiter),
    };
  });
  return { entry, sources, operations };
}

it.each([
  ['the dominant one in one piece', '21121311', ['1: 2+13', '2: 1+1 6+2', '3: 10+2']],
  ['only its own extents if none dominates', '12312312', ['1: 1+1 6+2 12+2', '2: 2+2 8+2 14+1', '3: 4+2 10+2']],
])('reads each source once, and %s', async (_, layout, expected) => {
  const block = compose(layout);
  const into = new Uint8Array(14);
  const read = readComposed(block, 1, into, UNIT);
  expect(block.operations.map(({ name }) => name)).toEqual(expected);
  for (const operation of block.operations.reverse()) operation.end(null);
  await read;
  expect(into.join('')).toBe(layout.replace(/./g, '$&$&').slice(1, -1));
});

it('marks a read as a scan, unless a guest has requested it', () => {
  const block = compose('23');
  void readComposed(block, 0, new Uint8Array(UNIT), UNIT);
  void readComposed(block, 0, new Uint8Array(UNIT), UNIT, false);
  expect(block.operations.map(({ waiter }) => waiter.isScan)).toEqual([true, false]);
});

it('does not return the buffer of a failed read while the store still fills a part of it', async () => {
  const block = compose('23');
  let outcome: unknown = null;
  readComposed(block, 0, new Uint8Array(2 * UNIT), UNIT).catch((error: unknown) => (outcome = error));
  const failure = new ArchipelagoError('io-error', 'injected');
  block.operations[0]!.end(failure);
  await turn();
  expect(outcome).toBeNull();
  block.operations[1]!.end(null);
  await turn();
  expect(outcome).toBe(failure);
});
