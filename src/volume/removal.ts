/** The owner's part of a removal. */
import { ArchipelagoError, type Epoch, type PageRef } from '../base/index.ts';
import { samePage } from '../mapper/index.ts';
import { logOf } from '../registry/generations.ts';
import type { VolumeRecord } from '../registry/index.ts';
import type { VolumeContext } from './context.ts';
import { mapOf, ownFor, refuseClients, waitForDetach } from './operations.ts';
import { sealLogs, sealOfPreviousOwners } from './ownership/seals.ts';
import type { ServedVolume } from './serving/served-volume.ts';
import type { Volume } from './volume.ts';

/** The last known statistics of a removed volume. */
export interface RemovedVolume {
  /** Null if its map was not open. */
  readonly blocks: number | null;
}

export interface RemovalOptions {
  /** Moves the volume to the trash. Without it, the removal is permanent. */
  readonly trash?: { readonly removedAt: string; readonly retentionMs: number };
  /** With `trash`: the removal fails with `conflict` unless this is the map's root or a content root. */
  readonly unchanged?: { readonly root: PageRef | null };
}

/** Removes a volume that has no attached clients, either here or on other nodes (`otherClients`). */
export function removeVolume(
  context: VolumeContext,
  volume: Volume,
  otherClients: () => number,
  { trash, unchanged }: RemovalOptions = {},
): Promise<RemovedVolume> {
  return volume.exclusively(async () => {
    const { id } = volume.record;
    const propose = async (epoch: Epoch): Promise<VolumeRecord> => {
      refuseClients(volume.record, volume.clients + otherClients());
      if (trash === undefined) return context.registry.propose<'remove'>({ type: 'remove', id, epoch });
      const isDrained = served !== null && (await drainForTrash(served));
      if (unchanged && !(isDrained && (await hasDataOf(served, unchanged.root))))
        throw new ArchipelagoError('conflict', `volume '${volume.record.name}' may have been written since its check`);
      return context.registry.propose<'trash'>({ type: 'trash', id, epoch, isDrained, ...trash, blocks });
    };
    await waitForDetach(context, () => volume.clients + otherClients());
    const { trashed } = volume.record;
    if (trashed) throw new ArchipelagoError('not-found', `volume '${trashed.name}' was removed`);
    const served = await ownFor(context, volume).catch((error: unknown) => {
      // A volume that is damaged, or on a full store without a reserve, cannot be opened, but must still be removable.
      if (error instanceof ArchipelagoError && ['corrupt', 'not-found', 'no-space'].includes(error.code)) return null;
      throw error;
    });
    if (served?.writeLog) {
      // A removal that will be refused must not drain the log of a running guest.
      refuseClients(volume.record, volume.clients + otherClients());
      // The count must include the blocks that have only logged data.
      await served.writeLog.suspend();
    }
    const blocks = served?.pages.blocks ?? null;
    if (served === null) {
      await volume.whileUnserved(async () => {
        const { record } = volume;
        context.refuseLate?.();
        // The failed takeover may not have sealed the log.
        await sealLogs(context.blockStore, sealOfPreviousOwners(record));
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

async function hasDataOf(served: ServedVolume, root: PageRef | null): Promise<boolean> {
  if (served.writeLog?.isDrained === false) return false;
  const map = mapOf(served);
  return [await map.checkpoint(), ...map.contentRoots].some((each) => samePage(each, root));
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

async function removeLogLater(
  context: VolumeContext,
  record: VolumeRecord,
  served: ServedVolume | null,
): Promise<void> {
  if (served !== null) await mapOf(served).drain();
  // A scoped GC cycle finds the volume's blocks through its log, and then removes it.
  if (record.gcScope === undefined) await context.blockStore.removeLog(logOf(record));
}
