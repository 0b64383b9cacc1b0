import type { ArchipelagoError } from '../../base/index.ts';
import { IO_FLUSH, VolumeIo } from '../device.ts';
import type { Block } from './block.ts';

/**
 * A request for exclusive access to a block. It takes its place among the block's I/O like a change of the whole
 * block, so the block is then loaded, fenced and hot. The holder must clear `exclusive` and run the block's queue.
 */
export class BlockLock extends VolumeIo {
  /** No other I/O of this kind reaches a block. */
  override readonly kind = IO_FLUSH;
  override readonly part = true;
  override spaceDeadlineMs = Number.NEGATIVE_INFINITY;
  readonly outcome = Promise.withResolvers<Block>();

  constructor(index: number, blockSizeBytes: number) {
    super();
    this.offset = index * blockSizeBytes;
    this.length = blockSizeBytes;
  }

  grant(block: Block): void {
    block.exclusive = true;
    this.outcome.resolve(block);
  }

  /** Called only if the lock cannot be granted. */
  override done(error: ArchipelagoError | null): void {
    this.outcome.reject(error);
  }
}
