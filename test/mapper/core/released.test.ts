/** Partial map entries as version 0.4.0 has stored them: with one base, and a bitmap of whole sub-blocks. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { expect, it } from 'vitest';
import type { PageRef } from '../../../src/base/index.ts';
import { BlockMap } from '../../../src/mapper/core/block-map.ts';
import type { EntryChange } from '../../../src/mapper/core/types.ts';
import { read } from './segments.ts';
import { agedEntry, PageStore } from './support.ts';

/** The entry of block 3, in a journal segment and in a page. Both are in Base64. */
interface Recorded {
  readonly subBlocks: readonly number[];
  readonly baseIndex: number;
  readonly journal: string;
  readonly root: PageRef;
  readonly page: string;
}

const FILE = join(import.meta.dirname, '../../releases/0.4.0/map-entries.json.br');
const RECORDED: Recorded[] = JSON.parse(String(brotliDecompressSync(readFileSync(FILE))));

it.each(RECORDED)('reads entry %# from its journal and its page', ({ subBlocks, baseIndex, journal, root, page }) => {
  const units = subBlocks.flatMap((at) => Array.from({ length: 16 }, (_, unit) => at * 16 + unit));
  const expected = agedEntry(3, [units], baseIndex);
  const store = new PageStore();

  const replayed = new BlockMap(null);
  store.apply(replayed, ...(read([{ number: 1, bytes: Buffer.from(journal, 'base64') }]).changes as EntryChange[]));
  expect(store.get(replayed, 3)).toEqual(expected);

  store.pages.set(`${root.generation}.${root.sequence}`, Buffer.from(page, 'base64'));
  expect(store.get(new BlockMap(root), 3)).toEqual(expected);
});
