/** Whatever the writer of a map or a table accepts, the next owner can read and apply. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { SimDisk } from '../../chaos/sim/volume/disk.ts';
import { AssertionFailure, type Epoch } from '../../src/base/index.ts';
import { BlockMap } from '../../src/mapper/core/block-map.ts';
import { decodeHeader, encodeHeader, MAX_SEGMENT } from '../../src/mapper/core/header.ts';
import { FIRST_PAGE_SEQUENCE } from '../../src/mapper/core/live.ts';
import { INDEX_LIMIT } from '../../src/mapper/core/page.ts';
import { changesGenerations, type MapChange } from '../../src/mapper/core/types.ts';
import { PageWalk } from '../../src/mapper/core/walk.ts';
import { encodeKeyChanges, MAX_KEY_BYTES } from '../../src/mapper/table/core/change.ts';
import type { TableEntry } from '../../src/mapper/table/core/types.ts';
import { SIZES } from '../../src/mapper/table/table-content.ts';
import { runsInTier } from '../support/long-only.ts';
import { naming, read, Segment, volume } from './core/segments.ts';
import { absent, generation, placedPartial, plain, truncate } from './core/support.ts';
import { openTable } from './table/support.ts';

const MAX = Number.MAX_SAFE_INTEGER;
const around = (...limits: number[]) => fc.constantFrom(...limits.flatMap((limit) => [limit - 1, limit, limit + 1]));
const index = around(0, 2 ** 32, INDEX_LIMIT);
const counter = around(1, 2 ** 32, MAX);

function unlessRefused<Result>(write: () => Result): Result | null {
  try {
    return write();
  } catch (error) {
    if (error instanceof AssertionFailure) return null;
    throw error;
  }
}

it('a map record at the limits is refused, or replayed and checkpointed', () => {
  const accepted = new Set<string>();
  const property = fc.property(index, index, counter, counter, (at, end, own, base) => {
    const changes: (MapChange | null)[] = [
      absent(at),
      plain(at, own),
      unlessRefused(() => placedPartial(at, own, base, end)),
      truncate(at),
      naming(own, true),
      { kind: 'takeover', generation: generation(own) },
      { kind: 'hot', first: at, end },
      { kind: 'fencedBelow', index: at },
    ];
    for (const change of changes) {
      const segment = change && unlessRefused(() => new Segment(1).append([change]));
      if (!change || !segment) continue;
      accepted.add(change.kind);
      expect(read([segment.found]).changes).toEqual([change]);
      if (changesGenerations(change)) continue;
      const map = new BlockMap(null);
      map.apply(change);
      const { pages, root } = map.checkpoint(generation(MAX), FIRST_PAGE_SEQUENCE);
      const blocks = new Set<number>();
      const walk = new PageWalk({ page: () => undefined, object: (_generation, _index, block) => blocks.add(block) });
      walk.add(root);
      for (let page = walk.next(); page !== null; page = walk.next())
        walk.supply(page, pages.find(({ sequence }) => sequence === page.sequence)!.bytes);
      expect([...blocks]).toEqual(change.kind === 'plain' || change.kind === 'partial' ? [at] : []);
    }
  });
  fc.assert(property, { numRuns: runsInTier(240) });
  expect(accepted.size).toBe(8);
});

it('a header at the limits is refused or read', () => {
  const bounds = fc.oneof(fc.constant([]), fc.tuple(index, index));
  const property = fc.property(around(1, MAX_SEGMENT), counter.map(generation), bounds, (segment, live, hot) => {
    const generations = { namingGeneration: live, liveGenerations: [live], uncleanGenerations: [] };
    const header = { ...generations, root: null, segment, nextPageSequence: live, regions: { hot, unfenced: [] } };
    const bytes = unlessRefused(() => encodeHeader(volume, 1 as Epoch, header));
    fc.pre(bytes !== null);
    expect(decodeHeader(bytes, volume).header).toEqual(header);
  });
  fc.assert(property);
});

const EVERYTHING = { from: Buffer.alloc(0), to: Buffer.of(255), limit: 100 };

it('a table change at the limits has no effect, or survives a takeover and a checkpoint', async () => {
  const key = fc
    .tuple(around(1, MAX_KEY_BYTES - 1, MAX_KEY_BYTES, 2 ** 16), fc.nat(2))
    .map(([length, byte]) => Buffer.alloc(length, byte));
  const run = fc.record({ generation: counter.map(generation), first: counter, count: counter });
  const value = around(1, SIZES.pageBytes).map((length) => Buffer.alloc(length, 7));
  const entry = fc.record({ key, value, blocks: fc.array(run, { maxLength: 1 }) });
  const change = fc.record({ put: fc.array(entry, { maxLength: 2 }), remove: fc.array(key, { maxLength: 1 }) });
  const nameOf = (bytes: Uint8Array) => `${bytes.length} of ${bytes[0]}`;
  const contentOf = ({ value, blocks }: TableEntry) => JSON.stringify([nameOf(value), blocks]);
  const outcomes = new Set<string>();
  const property = fc.asyncProperty(fc.array(change, { minLength: 10 }), async (changes) => {
    const disk = new SimDisk();
    const expected = new Map<string, string>();
    const first = await openTable(disk, 1, SIZES);
    for (const { put, remove } of changes) {
      const outcome = await first
        .change([], () => ({ put, remove, result: 'stored' }))
        .catch((error) => error.code ?? error.name);
      outcomes.add(outcome);
      if (outcome === 'stored') {
        for (const key of remove) expected.delete(nameOf(key));
        for (const entry of put) expected.set(nameOf(entry.key), contentOf(entry));
      }
      for (const { key } of put) {
        const seen = await first.change([key], ([result]) => ({ put: [], remove: [], result }));
        expect(seen && contentOf(seen)).toBe(expected.get(nameOf(key)) ?? null);
      }
    }
    for (const epoch of [2, 3]) {
      const table = await openTable(disk, epoch, SIZES);
      const { entries } = await table.scan(EVERYTHING);
      expect(new Map(entries.map((entry) => [nameOf(entry.key), contentOf(entry)]))).toEqual(expected);
      await table.checkpoint();
    }
  });
  await fc.assert(property, { numRuns: runsInTier(40) });
  expect([...outcomes].sort()).toEqual(['AssertionFailure', 'invalid-argument', 'stored']);
});

it('a takeover skips the whole record in which version 0.5.0 has logged an overlong key', async () => {
  const disk = new SimDisk();
  const table = await openTable(disk, 1, SIZES);
  const put = (key: string) => encodeKeyChanges([[key, '\0']]);
  const overlong = [Buffer.of(1, 0x10, 0x01), Buffer.alloc(0x1001, 'k'), Buffer.of(0, 0, 0, 1, 0)];
  for (const bytes of [put('a'), Buffer.concat([put('b'), ...overlong]), put('c')])
    await table.recordChange({ kind: 'keys', bytes });
  await table.flush();
  const { entries } = await (await openTable(disk, 2, SIZES)).scan(EVERYTHING);
  expect(entries.map(({ key }) => String(key))).toEqual(['a', 'c']);
});
