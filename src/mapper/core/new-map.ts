/** The map of a disk that begins with blocks which are in the store already. */
import { assert, type Generation } from '../../base/index.ts';
import type { BlockRun } from '../table/core/types.ts';
import { BlockMap } from './block-map.ts';
import type { Fold } from './fold.ts';
import { FIRST_PAGE_SEQUENCE } from './live.ts';

/**
 * Block `i` of the disk is object `i` of its run's generation. The pages are named by `naming`, which names nothing
 * else.
 */
export function newMap(blocks: readonly BlockRun[], naming: Generation): Fold {
  const map = new BlockMap(null);
  for (const { generation, first, count } of blocks) {
    for (let index = first; index < first + count; index++) {
      const missing = map.apply({ kind: 'plain', index, generation });
      assert(missing === null, 'nothing of a new map is in the store');
    }
  }
  return map.fold(naming, FIRST_PAGE_SEQUENCE);
}
