/** Maps of disks that begin as files. */
import { expect, test } from 'vitest';
import type { Generation } from '../../../src/base/index.ts';
import { DiskMaps } from '../../../src/objects/index/disk-maps.ts';

// Counterexample: the file is removed after the look, and its grave is given up, since no generation of a map is open.
// Then the map is made.
test('a generation is open before anybody looks at the file, so that what it has is kept until then', async () => {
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
