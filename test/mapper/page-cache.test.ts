/** The cache of map pages: shared pages are read once, the size limit holds, and damaged pages are not cached. */
import { describe, expect, it } from 'vitest';
import { crc32, type Generation, type PageRef } from '../../src/base/index.ts';
import { BlockMap } from '../../src/mapper/core/block-map.ts';
import { END, PageCache, PagedTree } from '../../src/mapper/index.ts';
import { ENTRY_BYTES } from '../../src/mapper/page-cache.ts';

const GENERATION = 1 as Generation;
const LEAVES = 20;

/** A page store that counts reads, and completes them on demand or in the next event loop iteration. */
class CountingStore {
  readonly pages = new Map<number, Uint8Array>();
  readonly reads: number[] = [];
  held: (() => void)[] | null = null;

  async readPage(_: Generation, sequence: number): Promise<Uint8Array> {
    this.reads.push(sequence);
    if (this.held) await new Promise<void>((resolve) => this.held?.push(resolve));
    return (this.pages.get(sequence) as Uint8Array).slice();
  }
}

/** The map of an image: a root, and leaves with one block each. */
function makeImage(): { store: CountingStore; root: PageRef } {
  const store = new CountingStore();
  const map = new BlockMap(null);
  for (let leaf = 0; leaf < LEAVES; leaf++) map.apply({ kind: 'plain', index: leaf * 1024, generation: GENERATION });
  const checkpoint = map.checkpoint(GENERATION, 1);
  for (const { sequence, bytes } of checkpoint.pages) store.pages.set(sequence, bytes);
  return { store, root: checkpoint.root as PageRef };
}

const open = (store: CountingStore, root: PageRef, cache: PageCache) => new PagedTree(store as never, root, cache);

async function readAll(tree: PagedTree): Promise<number> {
  let blocks = 0;
  for (let at = await tree.nextAllocated(0); at !== END; at = await tree.nextAllocated(at + 1)) blocks++;
  return blocks;
}

function page(number: number, byteLength: number) {
  const bytes = new Uint8Array(byteLength).fill(number);
  return { bytes, ref: { generation: GENERATION, sequence: number, checksum: crc32(bytes), blocks: 1 } };
}

describe('the page cache', () => {
  it('reads each map page once for 32 clones of an image, opened together or later', async () => {
    const { store, root } = makeImage();
    const cache = new PageCache();
    const clones = Array.from({ length: 32 }, () => open(store, root, cache));
    expect(await Promise.all(clones.map(readAll))).toEqual(Array(32).fill(LEAVES));
    expect(store.reads.length).toBe(LEAVES + 1);
    expect(new Set(store.reads).size).toBe(LEAVES + 1);
    for (const clone of clones) clone.close();
    expect(await readAll(open(store, root, cache))).toBe(LEAVES);
    expect(store.reads.length).toBe(LEAVES + 1);
  });

  it('coalesces concurrent misses into one read', async () => {
    const { store, root } = makeImage();
    store.held = [];
    const cache = new PageCache();
    const reads = Array.from({ length: 32 }, () => cache.read(store, root));
    expect(store.reads).toEqual([root.sequence]);
    for (const answer of store.held) answer();
    for (const bytes of await Promise.all(reads)) expect(bytes).toEqual(store.pages.get(root.sequence));
  });

  it('isolates the changes of each clone', async () => {
    const { store, root } = makeImage();
    const cache = new PageCache();
    const [mine, other] = [open(store, root, cache), open(store, root, cache)];
    for (let leaf = 0; leaf < LEAVES; leaf++) await mine.apply({ kind: 'absent', index: leaf * 1024 });
    expect(await readAll(mine)).toBe(0);
    expect(await readAll(other)).toBe(LEAVES);
    expect(await readAll(open(store, root, cache))).toBe(LEAVES);
  });

  it('stays within its size limit and evicts the least recently used pages', async () => {
    const store = new CountingStore();
    const cache = new PageCache({ storedBytes: 1000 + 2 * ENTRY_BYTES });
    const [first, second, third, large] = [page(1, 400), page(2, 400), page(3, 300), page(4, 1001 + ENTRY_BYTES)];
    for (const { ref, bytes } of [first, second, third, large]) store.pages.set(ref.sequence, bytes);
    for (const { ref } of [first, second, first, third]) await cache.read(store, ref);
    expect(cache.bytes).toBe(700 + 2 * ENTRY_BYTES);
    await cache.read(store, first.ref);
    expect(store.reads).toEqual([1, 2, 3]);
    await cache.read(store, second.ref);
    expect(store.reads).toEqual([1, 2, 3, 2]);
    expect(cache.bytes).toBe(800 + 2 * ENTRY_BYTES);
    await cache.read(store, large.ref);
    expect(cache.bytes).toBe(0);
  });

  it('counts the memory that a tiny page needs besides its bytes', async () => {
    const store = new CountingStore();
    const cache = new PageCache({ storedBytes: 1000 });
    const pages = [1, 2, 3, 4, 1].map((sequence) => page(sequence, 50));
    for (const { ref, bytes } of pages) store.pages.set(ref.sequence, bytes);
    for (const { ref } of pages) await cache.read(store, ref);
    expect(store.reads).toEqual([1, 2, 3, 4, 1]);
  });

  it('does not keep the larger buffer that a page was read into', async () => {
    const { ref, bytes } = page(1, 50);
    const slab = new Uint8Array(65_536);
    slab.set(bytes, 8);
    const store = { readPage: async () => slab.subarray(8, 58) };
    const cache = new PageCache();
    const read = await cache.read(store, ref);
    expect([...new Uint8Array(read.buffer)]).toEqual([...bytes]);
    expect(await cache.read(store, ref)).toBe(read);
  });

  it('rereads a page that was damaged or unreadable', async () => {
    const { store, root } = makeImage();
    const cache = new PageCache();
    const whole = store.pages.get(root.sequence) as Uint8Array;
    store.pages.set(root.sequence, whole.with(30, (whole[30] as number) ^ 1));
    const tree = open(store, root, cache);
    await expect(tree.load(0)).rejects.toMatchObject({ code: 'corrupt' });
    store.pages.delete(root.sequence);
    await expect(tree.load(0)).rejects.toThrow();
    store.pages.set(root.sequence, whole);
    await tree.load(0);
    expect(tree.generationOf(0)).toBe(GENERATION);
  });
});
