/** The checksum of a table's root is in a plain header, so in an encrypted store it must not depend on the rows alone. */
import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import type { Generation, PageRef } from '../../../src/base/index.ts';
import { PageCache } from '../../../src/mapper/index.ts';
import { SortedMap } from '../../../src/mapper/table/core/sorted-map.ts';
import { KeyTree } from '../../../src/mapper/table/key-tree.ts';
import { MAX_PAGES, TableCheckpoint } from '../../../src/mapper/table/table-checkpoint.ts';

const PAGE_BYTES = 512;

function createTable() {
  const pages = new Map<number, Uint8Array>();
  const treeAt = (root: PageRef | null) =>
    new KeyTree({ readPage: async (_, sequence) => pages.get(sequence)! }, new PageCache(), root);
  let [root, sequence]: [PageRef | null, number] = [null, 1];
  return {
    find: (key: string) => treeAt(root).find(key),
    async write(keys: readonly string[], saltsPages: boolean) {
      const changes = new SortedMap<string | null>();
      for (const key of keys) changes.set(key, `\0${key}`);
      const checkpoint = new TableCheckpoint(treeAt(root), changes, PAGE_BYTES, 1 as Generation, sequence, saltsPages);
      const written = await Readable.from(checkpoint.pages).toArray();
      expect(await Readable.from(checkpoint.pages).toArray(), 'a repeated attempt').toEqual(written);
      for (const page of written) pages.set(page.sequence, page.bytes);
      [root, sequence] = [checkpoint.root, sequence + MAX_PAGES];
      return root!.checksum;
    },
  };
}

it.each([
  [false, 1],
  [true, 4],
])('with salts %s, four equal tables have %i root checksums', async (saltsPages, count) => {
  const checksums = await Promise.all([1, 2, 3, 4].map(() => createTable().write(['secret'], saltsPages)));
  expect(new Set(checksums).size).toBe(count);
});

it('reads, patches and splits pages of both versions', async () => {
  const table = createTable();
  const keys: string[] = [];
  for (const [round, saltsPages] of [false, true, true, false, true].entries()) {
    const added = Array.from({ length: round % 2 === 0 ? 60 : 2 }, (_, place) => `key ${place} ${round}`);
    await table.write(added, saltsPages);
    keys.push(...added);
    for (const key of keys) expect(await table.find(key)).toBe(`\0${key}`);
  }
});
