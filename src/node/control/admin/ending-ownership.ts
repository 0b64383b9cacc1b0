/**
 * The end of an ownership as a boundary: whatever any node had under way for the volume has ended with it or is
 * refused, and whoever goes on needs the next epoch, which it learns only after all that was decided before.
 */
import { ArchipelagoError, type Clock, pause, type VolumeId } from '../../../base/index.ts';
import type { Registry, VolumeRecord } from '../../../registry/index.ts';

/** An owner that has died or was paused is replaced well within this. */
const END_TIMEOUT_MS = 30_000;
const RETRY_MS = 50;

export interface EndingOptions {
  readonly clock: Clock;
  readonly registry: Registry;
  /** Asks the owner to give the volume up. */
  readonly release: (owner: string, id: VolumeId, timeoutMs: number) => Promise<void>;
}

/**
 * `decided` is the record as the decision has left it. An owner that does not answer loses the volume with its lease.
 */
export async function endOwnership({ clock, registry, release }: EndingOptions, decided: VolumeRecord): Promise<void> {
  const { id, name, epoch } = decided;
  const deadlineMs = clock.nowMs() + END_TIMEOUT_MS;
  for (let reason = 'it does not answer'; ; ) {
    const record = registry.byId(id);
    if (record === null || record.owner === null || record.epoch !== epoch) return;
    const restMs = deadlineMs - clock.nowMs();
    if (restMs <= 0) {
      const message = `it is decided, but node ${record.owner.node}, the owner of volume '${name}', has not given the volume up: ${reason}`;
      throw new ArchipelagoError('timeout', message, {
        hint: 'see `archipelago cluster status`; the command may be given again',
      });
    }
    // One whose lock was broken gives it up by itself.
    if (!record.revoked) {
      await release(record.owner.node, id, restMs).catch((error: unknown) => {
        reason = ArchipelagoError.from(error, 'release').message;
      });
    }
    await pause(clock, RETRY_MS);
  }
}
