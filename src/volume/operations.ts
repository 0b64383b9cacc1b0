/**
 * The owner's operations on a whole volume: snapshot, release, resize and remove. They run one at a time for each
 * volume. Each proposes a command that includes its epoch. If I/O depends on the outcome, the volume stays stopped
 * until the command has been applied on this node.
 */
import { ArchipelagoError, type Epoch, type Generation, pause, type VolumeId } from '../base/index.ts';
import { logOf } from '../registry/generations.ts';
import type { ScheduleRun, VolumeRecord } from '../registry/index.ts';
import type { VolumeContext } from './context.ts';
import { SEAL_LEVEL, sealLogs, sealOfPreviousOwners } from './seals.ts';
import type { ServedVolume } from './serving/served-volume.ts';
import { dropShrunkSpace } from './shrink.ts';
import type { Volume } from './volume.ts';

/** How long an operation waits for the volume to be opened here. */
export const OPEN_TIMEOUT_MS = 10_000;
/** How long a client that has just detached may still be counted. */
const LEAVING_MS = 1_000;
const POLL_MS = 20;

function mapOf(served: ServedVolume) {
  const { owned } = served;
  if (!owned) throw new ArchipelagoError('read-only', 'a snapshot does not change');
  return owned.map;
}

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
): Promise<VolumeRecord> {
  for (;;) {
    // Writes in flight from a previous owner would change the snapshot. Fencing runs outside the exclusive section, so
    // that a handover need not wait for it.
    await (await volume.own(OPEN_TIMEOUT_MS)).fenceAll();
    const record = await snapshotFenced(context, volume, name, volumeName, run);
    if (record !== null) return record;
  }
}

/** Resolves to null if a new ownership has blocks that must be fenced first. */
function snapshotFenced(
  context: VolumeContext,
  volume: Volume,
  name: string,
  volumeName?: string,
  run?: ScheduleRun,
): Promise<VolumeRecord | null> {
  return volume.exclusively(async () => {
    const served = await volume.own(OPEN_TIMEOUT_MS);
    const map = mapOf(served);
    if (map.hasUnclean) return null;
    const { id } = volume.record;
    const { epoch } = served;
    // After the snapshot point even an overwrite needs free space, so on a full store guests are better off without the
    // snapshot.
    await map.store.expectFreeSpace?.(map.naming);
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
      const createdAt = new Date(context.clock.wallMs()).toISOString();
      return await context.registry.propose<'snapshot' | 'scheduledSnapshot'>({
        ...(run === undefined ? { type: 'snapshot' } : { type: 'scheduledSnapshot', run }),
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

/** The volume must be drained. */
export async function takeSnapshotPoint(served: ServedVolume, generation: Generation) {
  const point = await served.map.createSnapshotPoint(generation);
  served.forgetBlocks();
  return point;
}

export function cancelReservation({ registry }: VolumeContext, id: VolumeId, epoch: Epoch, generation: Generation) {
  return registry.propose<'cancelReservation'>({ type: 'cancelReservation', id, epoch, generation }).catch(() => {
    // The ownership has ended, and the reservation with it.
  });
}

/**
 * Releases the volume, fully synced and checkpointed, so that the next owner has nothing to recover. Does nothing if
 * `isWanted` returns true when the operation starts.
 */
export function releaseVolume(context: VolumeContext, volume: Volume, isWanted = () => false): Promise<void> {
  return volume.exclusively(async () => {
    const served = volume.served;
    if (!served || isWanted()) return;
    const map = mapOf(served);
    await map.checkpoint();
    await volume.whileStopped(served, async () => {
      await map.checkpoint();
      await map.drain();
      await context.registry.propose<'release'>({ type: 'release', id: volume.record.id, epoch: served.epoch });
    });
  });
}

export interface Resize {
  readonly sizeBytes: number;
  readonly shrink: boolean;
  /** If false, a volume with attached clients is not shrunk. Older nodes omit the field, which skips the check. */
  readonly force?: boolean;
}

/** `otherClients` counts the clients on other nodes, which report a detach with a short delay. */
export function resizeVolume(
  context: VolumeContext,
  volume: Volume,
  { sizeBytes, shrink, force }: Resize,
  otherClients: () => number,
): Promise<VolumeRecord> {
  return volume.exclusively(async () => {
    const served = await volume.own(OPEN_TIMEOUT_MS);
    const { id } = volume.record;
    const { epoch } = served;
    // An import shrinks the volume that it has created while its own client is attached.
    const refusesClients = force === false && sizeBytes < volume.record.sizeBytes && volume.record.importer === null;
    if (refusesClients) await waitForDetach(context, () => volume.clients + otherClients());
    return volume.whileStopped(served, async () => {
      if (refusesClients)
        refuseClients(
          volume.record,
          volume.clients + otherClients(),
          'with --force they get errors beyond the new end',
        );
      // Growing over space that a shrink has not dropped yet would expose old data.
      await dropShrunkSpace(context, volume.record, served);
      await context.registry.propose<'resize'>({ type: 'resize', id, epoch, sizeBytes, shrink });
      await dropShrunkSpace(context, volume.record, served);
      return volume.record;
    });
  });
}

/** The last known statistics of a removed volume. */
export interface RemovedVolume {
  /** Null if its map was not open. */
  readonly blocks: number | null;
}

export interface RemovalOptions {
  /** Moves the volume to the trash, from level 4 on. Without it, the removal is permanent. */
  readonly trash?: { readonly removedAt: string; readonly retentionMs: number };
}

/** Removes a volume that has no attached clients, either here or on other nodes (`otherClients`). */
export function removeVolume(
  context: VolumeContext,
  volume: Volume,
  otherClients: () => number,
  { trash }: RemovalOptions = {},
): Promise<RemovedVolume> {
  return volume.exclusively(async () => {
    const { id } = volume.record;
    const propose = async (epoch: Epoch): Promise<VolumeRecord> => {
      refuseClients(volume.record, volume.clients + otherClients());
      if (trash === undefined) return context.registry.propose<'remove'>({ type: 'remove', id, epoch });
      const isDrained = served !== null && (await drainForTrash(served));
      return context.registry.propose<'trash'>({ type: 'trash', id, epoch, isDrained, ...trash, blocks });
    };
    await waitForDetach(context, () => volume.clients + otherClients());
    const { trashed } = volume.record;
    if (trashed) throw new ArchipelagoError('not-found', `volume '${trashed.name}' was removed`);
    const served = await volume.own(OPEN_TIMEOUT_MS).catch((error: unknown) => {
      // A volume that is damaged, or on a full store without a reserve, cannot be opened, but must still be removable.
      if (error instanceof ArchipelagoError && ['corrupt', 'not-found', 'no-space'].includes(error.code)) return null;
      throw error;
    });
    const blocks = served?.pages.blocks ?? null;
    if (served === null) {
      await volume.whileUnserved(async () => {
        const { record } = volume;
        // The failed takeover may not have sealed the log.
        if (context.level() >= SEAL_LEVEL) await sealLogs(context.blockStore, sealOfPreviousOwners(record));
        await propose(record.epoch);
      });
    } else await volume.whileStopped(served, () => propose(served.epoch));
    if (trash !== undefined) return { blocks };
    // The volume is removed once the registry has applied the command. A checkpoint in progress may take long, and if
    // this process dies first, GC removes the log.
    removeLogLater(context, volume.record, served).catch((error: unknown) => {
      context.log.warn(
        { error: String(error), volume: id },
        'could not remove the log of a removed volume; the next garbage collection retries',
      );
    });
    return { blocks };
  });
}

/** Does what a release requires. Returns false if the store cannot take a checkpoint. */
async function drainForTrash(served: ServedVolume): Promise<boolean> {
  try {
    await mapOf(served).checkpoint();
    await mapOf(served).drain();
    return true;
  } catch (error) {
    // The journal has every acknowledged write, and the next owner replays it.
    if (error instanceof ArchipelagoError && ['corrupt', 'not-found', 'no-space'].includes(error.code)) return false;
    throw error;
  }
}

/** Waits briefly for the client count to reach zero, because clients that have just detached may still be counted. */
async function waitForDetach({ clock }: VolumeContext, clients: () => number): Promise<void> {
  const deadlineMs = clock.nowMs() + LEAVING_MS;
  while (clients() > 0 && clock.nowMs() < deadlineMs) await pause(clock, POLL_MS);
}

/** Throws `in-use` if clients are attached. */
export function refuseClients(
  { kind, name }: VolumeRecord,
  clients: number,
  otherWay = '`archipelago volume disconnect` disconnects them',
): void {
  if (clients === 0) return;
  const hint = `detach them first; ${otherWay}`;
  throw new ArchipelagoError('in-use', `${kind} '${name}' has ${clients} attached client${clients === 1 ? '' : 's'}`, {
    hint,
  });
}

async function removeLogLater(
  context: VolumeContext,
  record: VolumeRecord,
  served: ServedVolume | null,
): Promise<void> {
  if (served !== null) await mapOf(served).drain();
  // A scoped GC cycle finds the volume's blocks through its log, and then removes it.
  if (record.gcScope === undefined) await context.blockStore.removeLog(logOf(record));
}
