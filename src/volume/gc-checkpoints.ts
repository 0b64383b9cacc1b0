/**
 * Checkpoints the volumes of this node before a GC cycle. GC keeps everything that a volume's last checkpoint or its
 * journal refers to, so an overwritten or discarded block would otherwise stay until the journal has grown long.
 */
import { AssertionFailure, forEachBounded, pause } from '../base/index.ts';
import type { VolumeContext } from './context.ts';
import type { Volume } from './volume.ts';

/** Each checkpoint syncs its volume's writes, as a guest's flush does. */
const PARALLEL = 4;

export class GcCheckpoints {
  private readonly context: Pick<VolumeContext, 'clock' | 'log'>;
  /** A checkpoint may outlast its request, and the next request must not queue another behind it. */
  private readonly pending = new Set<Volume>();

  constructor(context: GcCheckpoints['context']) {
    this.context = context;
  }

  /** A failed checkpoint is only logged. The volumes that do not fit into `timeoutMs` wait for the next cycle. */
  async run(volumes: Iterable<Volume>, timeoutMs: number): Promise<void> {
    const { clock } = this.context;
    const deadlineMs = clock.nowMs() + timeoutMs;
    const due = [...volumes].filter(hasDroppedBlocks);
    if (due.length === 0) return;
    const work = forEachBounded(due, PARALLEL, async (volume) => {
      if (clock.nowMs() < deadlineMs && !this.pending.has(volume)) await this.checkpoint(volume);
    });
    const timer = new AbortController();
    await Promise.race([work, pause(clock, timeoutMs, timer.signal)]).finally(() => timer.abort());
  }

  private async checkpoint(volume: Volume): Promise<void> {
    this.pending.add(volume);
    try {
      // A handover must account for every checkpoint, so they are serialized.
      await volume.exclusively(async () => hasDroppedBlocks(volume) && volume.served?.owned?.map.checkpoint());
    } catch (error) {
      if (error instanceof AssertionFailure) throw error;
      this.context.log.warn(
        { volume: volume.record.id, error: String(error) },
        'checkpoint failed; GC frees the overwritten blocks of the volume after a later one',
      );
    } finally {
      this.pending.delete(volume);
    }
  }
}

function hasDroppedBlocks({ served }: Volume): boolean {
  return served?.admits === true && served.owned?.map.pages.hasDroppedBlocks === true;
}
