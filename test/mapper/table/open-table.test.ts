/**
 * A table's tree and its changes since the last checkpoint act as one sorted map. `chaos/sim/table` covers process and
 * disk failures.
 */

import { expect, test } from 'vitest';
import { SortedTable } from '../../../chaos/fixtures/sorted-table.ts';
import { SimDisk } from '../../../chaos/sim/volume/disk.ts';
import { type Generation, Prng } from '../../../src/base/index.ts';
import type { ScanQuery, TableEntry } from '../../../src/mapper/table/core/types.ts';
import type { Table } from '../../../src/mapper/table/types.ts';
import { openTable } from './support.ts';

/** Keys with long and short common prefixes, some of them prefixes of others, using all byte values. */
function drawKey(prng: Prng): Uint8Array {
  const length = prng.below(4) === 0 ? prng.below(3) : 3 + prng.below(30);
  const common = prng.below(3);
  return Uint8Array.from({ length }, (_, place) => (place < length - 3 ? 100 + common : prng.below(256)));
}

function drawEntry(prng: Prng, key: Uint8Array): TableEntry {
  const value = Buffer.alloc(prng.below(50) === 0 ? prng.below(2_000) : prng.below(60), prng.next32());
  const run = () => ({
    generation: (1 + prng.below(2 ** 31) * 2 ** 21) as Generation,
    first: prng.below(2 ** 31),
    count: 1 + prng.below(1000),
  });
  return { key, value, blocks: Array.from({ length: prng.below(3) }, run) };
}

/** Collects all pages of a scan. */
async function all(table: Table, query: ScanQuery): Promise<TableEntry[]> {
  const found: TableEntry[] = [];
  for (let next: Uint8Array | null = query.reverse ? query.to : query.from; next !== null; ) {
    const piece = await table.scan({ ...query, ...(query.reverse ? { to: next } : { from: next }) });
    found.push(...piece.entries);
    next = piece.next;
  }
  return found;
}

const plain = (entries: readonly (TableEntry | null)[]) =>
  entries.map(
    (entry) =>
      entry && {
        ...entry,
        key: Buffer.from(entry.key).toString('hex'),
        value: Buffer.from(entry.value).toString('hex'),
      },
  );

async function change(table: Table, seed: number): Promise<unknown> {
  const prng = new Prng(seed);
  const drawn = Array.from({ length: 1 + prng.below(4) }, () => drawKey(prng));
  // Without duplicates.
  const keys = drawn.filter((key, place) => drawn.findIndex((other) => Buffer.compare(key, other) === 0) === place);
  return table.change(keys, (found) => {
    const isRemoval = prng.chance(0.3);
    const put = isRemoval ? [] : keys.map((key) => drawEntry(prng, key));
    return { put, remove: isRemoval ? keys : [], result: plain(found) };
  });
}

test.each([1, 2, 3, 4])('history %i: the table matches a sorted array across checkpoints and owners', async (seed) => {
  const prng = new Prng(seed);
  const disk = new SimDisk();
  const model = new SortedTable();
  let table = await openTable(disk, 1);
  for (let step = 1; step <= 600; step++) {
    const drawn = prng.next32();
    const [ours, theirs] = await Promise.all([change(table, drawn), change(model, drawn)]);
    expect(ours).toEqual(theirs);
    if (prng.chance(0.02)) {
      const [a, b] = [drawKey(prng), drawKey(prng)].sort(Buffer.compare) as [Uint8Array, Uint8Array];
      const query = { from: a, to: b, limit: 1 + prng.below(50), reverse: prng.chance(0.5) };
      expect(plain(await all(table, query))).toEqual(plain(await all(model, query)));
    }
    if (prng.chance(0.005)) table = await openTable(disk, step + 1);
  }
  const everything = { from: new Uint8Array(), to: Buffer.alloc(40, 255), limit: 1000 };
  expect(plain(await all(table, everything))).toEqual(plain(await all(model, everything)));
  await table.checkpoint();
  expect(plain(await all(table, everything))).toEqual(plain(await all(model, everything)));
});

test('records of any size, also in the journal of an earlier owner, do not stop a checkpoint', async () => {
  const disk = new SimDisk();
  const entries: TableEntry[] = [
    { key: Buffer.from('a'), value: Buffer.alloc(10, 1), blocks: [] },
    { key: Buffer.from('b'), value: Buffer.alloc(200_000, 2), blocks: [] },
    {
      key: Buffer.from('c'),
      value: Buffer.alloc(0),
      blocks: Array.from({ length: 30_000 }, (_, at) => ({ generation: 1 as Generation, first: 2 * at, count: 1 })),
    },
  ];
  const digest = (entry: TableEntry | null) =>
    entry && JSON.stringify([Buffer.from(entry.value).toString('base64'), entry.blocks]);
  const first = await openTable(disk, 1);
  await first.change([], () => ({ result: null, put: entries, remove: [] }));
  await first.close();
  for (const number of [2, 3]) {
    const table = await openTable(disk, number);
    await table.checkpoint();
    expect(table.hasChanges).toBe(false);
    for (const entry of entries)
      expect(digest(await table.get(entry.key)) === digest(entry), `owner ${number}, ${entry.key}`).toBe(true);
    await table.close();
  }
});
