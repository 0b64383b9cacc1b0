/** The block size of a run's volumes, and the blocks that guests use. */
import { SECTOR_BYTES } from '../../checkers/never-torn-nor-foreign.ts';

/** The last block is shorter than the others. */
const LAST_BLOCK_SECTORS = 37;

export class Geometry {
  readonly blockBytes: number;
  readonly blockSectors: number;
  /** In ascending order. The volume ends within the last one. */
  readonly usedBlocks: readonly number[];
  readonly sizeBytes: number;

  constructor(blockBytes: number, usedBlocks: readonly number[]) {
    this.blockBytes = blockBytes;
    this.blockSectors = blockBytes / SECTOR_BYTES;
    this.usedBlocks = usedBlocks;
    this.sizeBytes = usedBlocks.at(-1)! * blockBytes + LAST_BLOCK_SECTORS * SECTOR_BYTES;
  }

  sectorsIn(block: number): number {
    return block === this.usedBlocks.at(-1) ? LAST_BLOCK_SECTORS : this.blockSectors;
  }

  /** Shortens a range to the used sectors at its start, which may be none. It covers at most two blocks. */
  clip(first: number, count: number): number {
    const block = Math.floor(first / this.blockSectors);
    if (!this.usedBlocks.includes(block)) return 0;
    const last = this.usedBlocks.includes(block + 1) ? block + 1 : block;
    return Math.max(0, Math.min(count, last * this.blockSectors + this.sectorsIn(last) - first));
  }

  *usedSectors(): IterableIterator<number> {
    for (const block of this.usedBlocks)
      for (let place = 0; place < this.sectorsIn(block); place++) yield block * this.blockSectors + place;
  }
}

/** Some blocks are adjacent, and some far apart in the map's tree. */
export const DEFAULT_GEOMETRY = new Geometry(64 << 10, [0, 1, 2, 700, 701, 90_000]);
