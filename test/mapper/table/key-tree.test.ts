import { expect, it } from 'vitest';
import type { Generation } from '../../../src/base/index.ts';
import { PageCache } from '../../../src/mapper/index.ts';
import { SortedMap } from '../../../src/mapper/table/core/sorted-map.ts';
import { KeyTree } from '../../../src/mapper/table/key-tree.ts';
import { TableCheckpoint } from '../../../src/mapper/table/table-checkpoint.ts';

const NAMES = Array.from({ length: 2000 }, (_, place) => `photos/${place}\xe4`);

it.each(['has written', 'has read'])(
  'rarely reads a leaf for a new key once it %s the leaves, and finds all existing keys',
  async (how) => {
    const pages = new Map<number, Uint8Array>();
    let reads = 0;
    const readPage = async (_: Generation, sequence: number) => {
      reads++;
      return pages.get(sequence)!;
    };
    const empty = () => new KeyTree({ readPage }, new PageCache({ storedBytes: 0 }), null);
    const writer = empty();
    const changes = new SortedMap<string | null>();
    for (const name of NAMES) changes.set(name, name);
    const checkpoint = new TableCheckpoint(writer, changes, 4096, 1 as Generation, 0);
    for await (const { sequence, bytes } of checkpoint.pages) pages.set(sequence, bytes);
    const tree = (how === 'has written' ? writer : empty()).at(checkpoint.root);
    if (how === 'has read') for (const name of NAMES) await tree.find(name);

    reads = 0;
    for (const name of NAMES) expect(await tree.find(`${name}.new`)).toBeNull();
    // Without a cache, each lookup reads the root.
    expect(reads - NAMES.length).toBeLessThan(NAMES.length / 100);
    for (const name of NAMES) expect(await tree.find(name)).toBe(name);
  },
);
