/** The maps of volumes that are cloned from objects. */
import { expect, test } from 'vitest';
import { type Generation, nextTurn } from '../../../src/base/index.ts';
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

test('a map is returned only when its pages are durable', async () => {
  const order: string[] = [];
  const step = (name: string) => () => nextTurn().then(() => order.push(name));
  const maps = new DiskMaps({
    table: { store: { writePage: step('write') }, flush: step('flush') } as never,
    generations: { takeForMap: async () => 5 as Generation },
    findDisk: async () => ({ size: 512, blockBytes: 4096, blocks: [{ generation: 1, first: 0, count: 1 }] }) as never,
  });
  await maps.map({ account: 'a', container: 'c', name: 'x', reading: 'raw' });
  expect(order.slice(-2)).toEqual(['write', 'flush']);
});
