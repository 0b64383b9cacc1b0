/** Listings as clients page through them. */

import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { SortedTable } from '../../chaos/fixtures/sorted-table.ts';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { LISTED_AT_ONCE } from '../../src/objects/calls.ts';
import { objectKey } from '../../src/objects/core/keys.ts';
import { type ListQuery, listRows } from '../../src/objects/core/listing.ts';
import { ObjectService } from '../../src/objects/index/object-service.ts';
import { objectEntry } from '../../src/objects/object-codec.ts';
import { objectsIn } from '../../src/objects/packed-list.ts';
import { longOnly } from '../support/long-only.ts';
import { SnapshotsInMemory } from './kept-snapshots.ts';

const query = (fields: Partial<ListQuery> = {}): ListQuery => ({
  limit: LISTED_AT_ONCE,
  prefix: '',
  delimiter: '',
  marker: '',
  endMarker: '',
  reverse: false,
  ...fields,
});
const byBytes = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b));
const rows = (names: readonly string[]) => [...names].sort(byBytes).map((name) => ({ name }));
const names = (found: readonly ({ name: string } | { subdir: string })[]) =>
  found.map((entry) => ('subdir' in entry ? `${entry.subdir}…` : entry.name));

const place = { account: 'demo', container: 'box' };
const { value } = objectEntry(Buffer.alloc(0), {
  upload: 'u',
  size: 1,
  blockBytes: 1,
  blocks: [],
  snapshot: null,
  etag: '00',
  contentType: 'text/plain',
  headers: {},
  modifiedAtMs: 0,
  deleteAt: null,
});

/** A container with these names, between two other containers. */
function containerOf(given: readonly string[]) {
  const keys = ['bow', 'box', 'boy'].flatMap((container) =>
    given.map((name) => objectKey({ account: 'demo', container, name })),
  );
  const table = new SortedTable(keys.sort(Buffer.compare).map((key) => ({ key, value, blocks: [] })));
  const service = new ObjectService({
    table,
    clock: new ManualClock(),
    epoch: 1,
    isOpen: () => true,
    snapshots: new SnapshotsInMemory().of(1),
  });
  return {
    table,
    list: async (asked: ListQuery) => names(objectsIn(await service.objects({ ...place, query: asked }))),
  };
}

const TREE = ['a', 'b/1', 'b/2', 'b/c/3', 'b0', 'd', 'é', '\u{1f600}', '\uffee'];

describe('a listing', () => {
  const { list } = containerOf(TREE);

  it("is in byte order, also where JavaScript's string order differs", async () => {
    expect((await list(query())).slice(-3)).toEqual(['é', '\uffee', '\u{1f600}']);
  });

  it('filters by prefix, and groups names by their common prefix up to a delimiter', async () => {
    expect(await list(query({ prefix: 'b' }))).toEqual(['b/1', 'b/2', 'b/c/3', 'b0']);
    expect(await list(query({ delimiter: '/' }))).toEqual(['a', 'b/…', 'b0', 'd', 'é', '\uffee', '\u{1f600}']);
    expect(await list(query({ prefix: 'b/', delimiter: '/' }))).toEqual(['b/1', 'b/2', 'b/c/…']);
  });

  it('lies between its markers, forwards and backwards', async () => {
    expect(await list(query({ marker: 'a', endMarker: 'b0' }))).toEqual(['b/1', 'b/2', 'b/c/3']);
    expect(await list(query({ marker: 'd', endMarker: 'b/1', reverse: true }))).toEqual(['b0', 'b/c/3', 'b/2']);
  });

  longOnly(it)('does not read the names that it groups', async () => {
    const directories = 300;
    const given = Array.from({ length: directories }, (_, at) =>
      Array.from({ length: 200 }, (__, file) => `${at}/${file}`),
    ).flat();
    const { table, list: listMany } = containerOf([...given, ...Array.from({ length: 100 }, (_, at) => `x${at}`)]);
    for (const reverse of [false, true]) {
      table.scanned = 0;
      const found = await listMany(query({ delimiter: '/', reverse }));
      expect(found).toHaveLength(directories + 100);
      expect(table.scanned).toBeLessThanOrEqual(2 * found.length);
    }
  });
});

/** The reference model: examines every name, as the documentation describes. */
function naively(
  given: readonly string[],
  { limit, prefix, delimiter, marker, endMarker, reverse }: ListQuery,
): string[] {
  const found: string[] = [];
  for (const { name } of reverse ? rows(given).reverse() : rows(given)) {
    const isBehind = marker === '' || (reverse ? byBytes(name, marker) < 0 : byBytes(name, marker) > 0);
    const isBefore = endMarker === '' || (reverse ? byBytes(name, endMarker) > 0 : byBytes(name, endMarker) < 0);
    if (!name.startsWith(prefix) || !isBehind || !isBefore) continue;
    const end = delimiter === '' ? -1 : name.indexOf(delimiter, prefix.length);
    const subdir = name.slice(0, end + delimiter.length);
    const shown = end === -1 ? name : `${subdir}…`;
    if (end !== -1 && (subdir === marker || found.includes(shown))) continue;
    found.push(shown);
  }
  return found.slice(0, limit);
}

describe('any listing', () => {
  const text = (minLength: number) =>
    fc.string({ unit: fc.constantFrom('a', 'b', '/', '0', 'é', '\u{1f600}'), minLength, maxLength: 6 });
  const given = fc.uniqueArray(text(1), { maxLength: 25 });
  const asked = fc.record({
    limit: fc.integer({ min: 0, max: 8 }),
    prefix: fc.oneof(fc.constant(''), text(0)),
    delimiter: fc.constantFrom('', '/', 'a/'),
    marker: fc.oneof(fc.constant(''), text(0)),
    endMarker: fc.oneof(fc.constant(''), text(0)),
    reverse: fc.boolean(),
  });

  it('matches the model, with scans of any size and in memory', async () => {
    await fc.assert(
      fc.asyncProperty(given, asked, fc.integer({ min: 1, max: 4 }), async (all, one, slice) => {
        const { table, list } = containerOf(all);
        table.sliceEntries = slice;
        const expected = naively(all, one);
        expect(await list(one)).toEqual(expected);
        expect(names(listRows(rows(all), one))).toEqual(expected);
      }),
      { numRuns: 500 },
    );
  });

  it('is complete when each page continues from the end of the previous one', async () => {
    await fc.assert(
      fc.asyncProperty(given, asked, fc.integer({ min: 1, max: 4 }), async (all, one, limit) => {
        const { list } = containerOf(all);
        const paged: string[] = [];
        for (let { marker } = one; ; marker = paged.at(-1)!.replace('…', '')) {
          const page = await list({ ...one, limit, marker });
          paged.push(...page);
          if (page.length < limit) break;
        }
        expect(paged).toEqual(naively(all, { ...one, limit: 1000 }));
      }),
    );
  });
});
