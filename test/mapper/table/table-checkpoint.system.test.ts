/** Successive checkpoints of random changes, which patch some leaves and pack others again. */
import { expect, it, vi } from 'vitest';
import { type Generation, Prng } from '../../../src/base/index.ts';
import { PageCache, StoredTable } from '../../../src/mapper/index.ts';
import { TablePage } from '../../../src/mapper/table/core/page.ts';
import { SortedMap } from '../../../src/mapper/table/core/sorted-map.ts';
import { KeyTree } from '../../../src/mapper/table/key-tree.ts';
import { TableCheckpoint } from '../../../src/mapper/table/table-checkpoint.ts';

const PAGE_BYTES = 1024;

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}

class Subject {
  readonly model = new Map<string, string>();
  readonly pages = new Map<number, Uint8Array>();
  leafReads = 0;
  tree = new KeyTree({ readPage: async (_, sequence) => this.read(sequence) }, new PageCache({ storedBytes: 0 }), null);
  private nextSequence = 0;

  private read(sequence: number): Uint8Array {
    const bytes = this.pages.get(sequence)!;
    if (bytes[6] === 0) this.leafReads++;
    return bytes;
  }

  async checkpoint(entries: Iterable<readonly [string, string | null]>): Promise<void> {
    const changes = new SortedMap<string | null>();
    for (const [key, cell] of entries) {
      changes.set(key, cell);
      if (cell === null) this.model.delete(key);
      else this.model.set(key, cell);
    }
    const checkpoint = new TableCheckpoint(this.tree, changes, PAGE_BYTES, 1 as Generation, this.nextSequence);
    // No page is stored before the last one was produced.
    for (const { sequence, bytes } of await all(checkpoint.pages)) this.pages.set(sequence, bytes);
    for (const { sequence } of checkpoint.replaced) this.pages.delete(sequence);
    this.nextSequence = checkpoint.nextSequence;
    this.tree = this.tree.at(checkpoint.root, checkpoint.replaced);
  }

  async expectModel(): Promise<void> {
    const rows = (await all(new StoredTable(this.tree, new SortedMap()).rows('', '\xff'))).flat();
    expect(rows.map(({ key, cell }) => `${key} ${cell}`)).toEqual([...this.model].map((row) => row.join(' ')).sort());
    expect(this.tree.root?.blocks ?? 0).toBe(this.model.size);
    const wrong: string[] = [];
    for (const [key, cell] of this.model) if ((await this.tree.find(key)) !== cell) wrong.push(key);
    expect(wrong).toEqual([]);
  }
}

it.each([1, 2])('the tree equals a model while it grows and shrinks to nothing (seed %i)', async (seed) => {
  const [subject, prng] = [new Subject(), new Prng(seed)];
  const key = () => `${['a/', 'a/long/prefix/', 'b\xe4'][prng.below(3)]}${prng.below(300)}`;
  for (let round = 0; round < 24; round++) {
    const cell = () => (prng.below(24) < round ? null : 'c'.repeat(prng.below(40)));
    await subject.checkpoint(Array.from({ length: round % 4 === 0 ? 250 : 30 }, () => [key(), cell()] as const));
    await subject.expectModel();
  }
  for (const kept of [1, 0]) {
    await subject.checkpoint([...subject.model.keys()].slice(kept).map((name) => [name, null]));
    await subject.expectModel();
  }
  expect(subject.tree.root).toBeNull();
});

it('scattered insertions decode few leaves, and keep the Bloom filters effective', async () => {
  const [subject, prng] = [new Subject(), new Prng(3)];
  const entries = (count: number) => Array.from({ length: count }, () => [`k${prng.below(1e9)}`, 'cell'] as const);
  for (let round = 0; round < 8; round++) await subject.checkpoint(entries(400));
  const decoded = vi.spyOn(TablePage.prototype, 'rows');
  subject.leafReads = 0;
  await subject.checkpoint(entries(100));
  expect(decoded.mock.calls.length).toBeLessThan(subject.leafReads / 4);
  decoded.mockRestore();
  subject.leafReads = 0;
  for (const [key] of entries(1000)) await subject.tree.find(key);
  expect(subject.leafReads).toBeLessThan(20);
  expect(subject.tree['known'].filters.size).toBe([...subject.pages.values()].filter((page) => page[6] === 0).length);
});
