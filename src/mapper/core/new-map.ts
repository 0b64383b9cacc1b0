/** Builds the map of a volume whose initial blocks are already in the store. */
import { assert, type Generation } from '../../base/index.ts';
import type { BlockRun } from '../table/core/types.ts';
import { BlockMap } from './block-map.ts';
import type { Checkpoint } from './checkpoint.ts';
import { FIRST_PAGE_SEQUENCE } from './live.ts';

/**
 * Block `i` of the volume is block object `i` of its run's generation. The pages get ids in generation `naming`, which
 * must not be used for anything else.
 */
export function newMap(blocks: readonly BlockRun[], naming: Generation): Checkpoint {
  const map = new BlockMap(null);
  for (const { generation, first, count } of blocks) {
    for (let index = first; index < first + count; index++) {
      const missing = map.apply({ kind: 'plain', index, generation });
      assert(missing === null, 'a new map has no stored pages');
    }
  }
  return map.checkpoint(naming, FIRST_PAGE_SEQUENCE);
}
