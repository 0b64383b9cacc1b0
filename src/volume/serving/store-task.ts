/**
 * A block object operation of a served volume, which the store may complete asynchronously. Tasks are pooled: a volume
 * keeps as many as it ever had in flight at once.
 */
import type { ArchipelagoError } from '../../base/index.ts';
import type { StoreWaiter } from '../../blocker/index.ts';
import type { VolumeIo } from '../device.ts';
import type { Block, BlockTask } from './block.ts';
import type { ServedVolume } from './served-volume.ts';

export class StoreTask implements StoreWaiter, BlockTask {
  block: Block | null = null;
  io: VolumeIo | null = null;
  startBytes = 0;
  endBytes = 0;
  changes = false;
  /** Start time, for the meter. */
  beganMs = 0;
  private readonly volume: ServedVolume;

  constructor(volume: ServedVolume) {
    this.volume = volume;
  }

  get isScan(): boolean {
    return this.io?.isScan ?? false;
  }

  storeDone(error: ArchipelagoError | null): void {
    this.volume.endTask(this, error);
  }
}
