/**
 * Checkpoints the volumes of this node before a GC cycle. GC keeps everything that a volume's last checkpoint or its
 * journal refers to, so an overwritten or discarded block would otherwise stay until the journal has grown long.
 * GC also skips open generations, so those in which the volume no longer creates objects are closed.
 */
import { AssertionFailure, forEachBounded, pause } from '../../base/index.ts';
import type { VolumeContext } from '../context.ts';
import type { Volume } from '../volume.ts';

/** Each checkpoint syncs its volume's writes, as a guest's flush does. */
const PARALLEL = 4;

export class GcCheckpoints {
  private readonly context: Pick<VolumeContext, 'clock' | 'log' | 'registry'>;
  /** A checkpoint may outlast its request, and the next request must not queue another behind it. */
  private readonly pending = new Set<Volume>();

  constructor(context: GcCheckpoints['context']) {
    this.context = context;
  }

  /** A failed checkpoint is only logged. The volumes that do not fit into `timeoutMs` wait for the next cycle. */
  async run(volumes: Iterable<Volume>, timeoutMs: number): Promise<void> {
    const { clock } = this.context;
    const deadlineMs = clock.nowMs() + timeoutMs;
    const due = [...volumes].filter((volume) => this.isDue(volume));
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
      const stored = await volume.exclusively(async () => {
        if (!volume.served || !this.isDue(volume)) return null;
        const { map, epoch } = volume.served;
        await map.checkpoint();
        return { id: volume.record.id, epoch, naming: map.naming };
      });
      if (stored !== null && this.hasEarlierGenerations(volume))
        await this.context.registry.propose<'closeEarlierGenerations'>({ type: 'closeEarlierGenerations', ...stored });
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

  private isDue(volume: Volume): boolean {
    return (
      volume.served?.admits === true && (volume.served.pages.hasDroppedBlocks || this.hasEarlierGenerations(volume))
    );
  }

  private hasEarlierGenerations({ served, record }: Volume): boolean {
    return served !== null && record.openGenerations.indexOf(served.map.naming) > 0;
  }
}
