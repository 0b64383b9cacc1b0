/** The owner's part of a snapshot. */
import { ArchipelagoError, type Epoch, type Generation, supports, type VolumeId } from '../../base/index.ts';
import { isMoveSnapshot, type ScheduleRun, type VolumeRecord } from '../../registry/index.ts';
import type { VolumeContext } from '../context.ts';
import { mapOf, ownFor } from '../operations.ts';
import type { ServedLog } from '../serving/served-log.ts';
import type { ServedVolume } from '../serving/served-volume.ts';
import type { Volume } from '../volume.ts';

/**
 * Takes a crash-consistent snapshot at the moment when all admitted I/O has completed. I/O continues while the snapshot
 * is made durable.
 */
export async function snapshotVolume(
  context: VolumeContext,
  volume: Volume,
  name: string,
  volumeName?: string,
  run?: ScheduleRun,
  exporter?: string,
): Promise<VolumeRecord> {
  for (;;) {
    // Writes in flight from a previous owner would change the snapshot. Fencing runs outside the exclusive section, so
    // that a handover need not wait for it.
    await (await ownFor(context, volume)).fenceAll();
    await volume.shrink.finish();
    const record = await snapshotFenced(context, volume, name, volumeName, run, exporter);
    if (record !== null) return record;
  }
}

/** Resolves to null if a new ownership has blocks that must be fenced first, or a shrink must be finished. */
function snapshotFenced(
  context: VolumeContext,
  volume: Volume,
  name: string,
  volumeName?: string,
  run?: ScheduleRun,
  exporter?: string,
): Promise<VolumeRecord | null> {
  return volume.exclusively(async () => {
    const served = await ownFor(context, volume);
    const map = mapOf(served);
    if (map.hasUnclean || volume.shrink.isPending) return null;
    const { id } = volume.record;
    const { epoch } = served;
    // After the snapshot point even an overwrite needs free space, so on a full store guests are better off without the
    // snapshot.
    await map.store.expectFreeSpace?.(map.naming);
    if (served.writeLog !== null) await drainForSnapshot(served.writeLog);
    // Do most of the checkpoint while I/O continues and the registry command is in flight, so that little is left for
    // the snapshot point.
    const prepared = map.shortenJournal();
    prepared.catch(() => {
      // Thrown below, where the reservation is canceled.
    });
    const generation = await context.registry.propose<'reserveGeneration'>({ type: 'reserveGeneration', id, epoch });
    try {
      // The response has brought this process up to date with the registry, so a request by name cannot snapshot a
      // different volume.
      const called = volume.record.name;
      if (called !== (volumeName ?? called))
        throw new ArchipelagoError('stale-epoch', `volume '${volumeName}' was renamed to '${called}'`);
      await prepared;
      const point = await volume.whileStopped(served, () => takeSnapshotPoint(served, generation));
      await point.durable;
      finishSnapshotPoint(context, served, point.closed);
      const createdAt = new Date(context.clock.wallMs()).toISOString();
      return await context.registry.propose<'snapshot' | 'scheduledSnapshot' | 'exportSnapshot' | 'moveSnapshot'>({
        ...selectCommand(name, run, exporter),
        id,
        epoch,
        generation,
        name,
        root: point.root,
        createdAt,
      });
    } catch (error) {
      // GC waits for snapshots in progress. Without the cancellation it would wait forever on a full disk, which may be
      // the cause of this failure.
      await cancelReservation(context, id, epoch, generation);
      throw error;
    }
  });
}

function selectCommand(name: string, run?: ScheduleRun, exporter?: string) {
  if (isMoveSnapshot(name)) return { type: 'moveSnapshot' } as const;
  if (run !== undefined) return { type: 'scheduledSnapshot', run } as const;
  if (exporter !== undefined) return { type: 'exportSnapshot', exporter } as const;
  return { type: 'snapshot' } as const;
}

/** Runs while I/O continues, and before the journal is shortened, because write-homes lengthen it. */
export async function drainForSnapshot(writeLog: ServedLog): Promise<void> {
  await writeLog.suspend();
  writeLog.expectDrained();
}

/** The volume must be drained. */
export async function takeSnapshotPoint(served: ServedVolume, generation: Generation) {
  served.writeLog?.expectDrained();
  const closed = [...served.map.liveGenerations];
  const point = await served.map.createSnapshotPoint(generation);
  served.forgetBlocks();
  return { ...point, closed };
}

/** Must follow a durable snapshot point, which has `closed` those generations. */
export function finishSnapshotPoint(context: VolumeContext, served: ServedVolume, closed: readonly Generation[]): void {
  served.confirmClosed();
  // Version 0.7.0 would shorten a block when it heals it, and its GC would leave the records behind.
  if (!supports(context.level?.() ?? 0, 'recordedLengths')) return;
  for (const generation of closed) if (served.isImmutable(generation)) context.blockStore.lengths?.record(generation);
}

export function cancelReservation({ registry }: VolumeContext, id: VolumeId, epoch: Epoch, generation: Generation) {
  return registry.propose<'cancelReservation'>({ type: 'cancelReservation', id, epoch, generation }).catch(() => {
    // The ownership has ended, and the reservation with it.
  });
}
