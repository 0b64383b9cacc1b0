/** Listings in the style of a directory (Swift's `path` parameter), and the number of scans that a listing needs. */
import { describe, expect, it } from 'vitest';
import { SortedTable } from '../../../chaos/fixtures/sorted-table.ts';
import { Listing, type ListQuery, listRows } from '../../../src/objects/core/listing.ts';

const SCOPE = Buffer.from('o\0');
const queryOf = (fields: Partial<ListQuery>): ListQuery => ({
  limit: 500,
  prefix: '',
  delimiter: '/',
  marker: '',
  endMarker: '',
  reverse: false,
  ...fields,
});

/** Lists sorted names through scans of at most `sliceEntries`. */
async function list(names: readonly string[], query: ListQuery, sliceEntries = Number.POSITIVE_INFINITY) {
  const table = new SortedTable(
    names.map((name) => ({ key: Buffer.concat([SCOPE, Buffer.from(name)]), value: SCOPE, blocks: [] })),
  );
  table.sliceEntries = sliceEntries;
  const listing = new Listing<{ name: string }>(SCOPE, query);
  let scans = 0;
  for (let scan = listing.next(); scan !== null; scan = listing.next(), scans++) {
    const { entries, next } = await table.scan(scan);
    listing.take(
      entries.map(({ key }) => ({ name: Buffer.from(key.subarray(SCOPE.length)).toString() })),
      next,
    );
  }
  return { found: listing.found, scans, scanned: table.scanned };
}

describe('a directory listing', () => {
  const names = [
    'a',
    'd/',
    'd/a',
    'd/explicit/',
    'd/explicit/1',
    'd/explicit/2',
    'd/implicit/1',
    'd/implicit/2',
    'd/z',
    'e',
  ];

  it.each([false, true])(
    'shows the objects directly in it, with only the subdirectories that are objects (reverse: %s)',
    async (reverse) => {
      const query = queryOf({ prefix: 'd/', isFolder: true, reverse });
      const rows = ['d/a', 'd/explicit/', 'd/z'].map((name) => ({ name }));
      const expected = reverse ? rows.toReversed() : rows;
      for (const sliceEntries of [1, 2, 100]) expect((await list(names, query, sliceEntries)).found).toEqual(expected);
      expect(
        listRows(
          names.map((name) => ({ name })),
          query,
        ),
      ).toEqual(expected);
    },
  );
});

describe('a listing', () => {
  const names = Array.from({ length: 255 }, (_, at) => String(at).padStart(3, '0'));

  it('needs one scan without a delimiter, and reads no more than its limit', async () => {
    expect(await list(names, queryOf({ delimiter: '', limit: 100 }))).toMatchObject({ scans: 1, scanned: 100 });
  });

  it('doubles its scans while it finds no common prefix', async () => {
    expect(await list(names, queryOf({ limit: 200 }))).toMatchObject({ scans: 8, scanned: 200 });
  });

  it('needs no scan for an empty range', async () => {
    expect(await list(names, queryOf({ marker: 'b', endMarker: 'a' }))).toMatchObject({ scans: 0 });
  });
});
