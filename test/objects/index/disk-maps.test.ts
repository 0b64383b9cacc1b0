/** The maps of volumes that are cloned from objects. */
import { expect, test } from 'vitest';
import type { Generation } from '../../../src/base/index.ts';
import { DiskMaps } from '../../../src/objects/index/disk-maps.ts';

// Counterexample: the object is deleted after the lookup, and its tombstone is purged because no map generation is
// open. The map is created after that.
test("a generation is opened before the lookup, so that the object's blocks are kept", async () => {
  const order: string[] = [];
  const maps = new DiskMaps({
    table: { store: {}, flush: async () => undefined } as never,
    generations: {
      takeForMap: async () => {
        order.push('a generation');
        return 5 as Generation;
      },
    },
    findDisk: async () => {
      order.push('the file');
      return null;
    },
  });
  expect(await maps.map({ account: 'a', container: 'c', name: 'x', reading: 'raw' })).toBeNull();
  expect(order).toEqual(['a generation', 'the file']);
});
