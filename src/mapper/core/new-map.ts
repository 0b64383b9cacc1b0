/** Builds the map of a volume whose initial blocks are already in the store. */
import { assert, type Generation } from '../../base/index.ts';
import { BlockMap } from './block-map.ts';
import type { Checkpoint } from './checkpoint.ts';
import type { BlockId } from './id-set.ts';
import { FIRST_PAGE_SEQUENCE } from './live.ts';
import type { BlockRun } from './types.ts';

/** The only source of placed entries. A large map can be encoded in steps, so that it does not block the event loop. */
export class MapBuilder {
  private readonly map = new BlockMap(null);
  private readonly naming: Generation;
  private nextSequence = FIRST_PAGE_SEQUENCE;

  /** The pages get ids in generation `naming`, which must not be used for anything else. */
  constructor(naming: Generation) {
    this.naming = naming;
  }

  /** Makes an immutable block object block `index` of the volume. It may serve several blocks. */
  add(index: number, object: BlockId): void {
    const missing = this.map.place(index, object);
    assert(missing === null, 'a new map has no stored pages');
  }

  /** Encodes the blocks that were added since the last call. The root also needs the pages of all earlier calls. */
  checkpoint(): Checkpoint {
    const checkpoint = this.map.checkpoint(this.naming, this.nextSequence);
    this.nextSequence = checkpoint.nextSequence;
    return checkpoint;
  }
}

/** Returns the map in which block `i` of the volume is block object `i` of its run's generation. */
export function newMap(blocks: readonly BlockRun[], naming: Generation): Checkpoint {
  const builder = new MapBuilder(naming);
  for (const { generation, first, count } of blocks)
    for (let index = first; index < first + count; index++) builder.add(index, { generation, index });
  return builder.checkpoint();
}
