/** The owner's part of a resize. */
import { ArchipelagoError, supports, withTimeout } from '../../base/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { VolumeContext } from '../context.ts';
import { ownFor, refuseClients, waitForDetach } from '../operations.ts';
import type { Volume } from '../volume.ts';

/** How long the response to a shrink waits for its second phase. */
const FINISH_WAIT_MS = 3000;

export interface Resize {
  readonly sizeBytes: number;
  readonly shrink: boolean;
  /** If false, a volume with attached clients is not shrunk. */
  readonly force: boolean;
}

/** `otherClients` counts the clients on other nodes, which report a detach with a short delay. */
export async function resizeVolume(
  context: VolumeContext,
  volume: Volume,
  resize: Resize,
  otherClients: () => number,
): Promise<VolumeRecord> {
  while (!(await commitSize(context, volume, resize, otherClients))) await volume.shrink.finish();
  const finished = volume.shrink.finish(Number.POSITIVE_INFINITY);
  await withTimeout(finished, FINISH_WAIT_MS, context.clock).catch((error: unknown) => {
    // The new size is in effect, and the second phase is retried in the background.
    if (!(error instanceof ArchipelagoError)) throw error;
  });
  return volume.record;
}

/** Resolves to false if an earlier shrink must be finished first. */
function commitSize(
  context: VolumeContext,
  volume: Volume,
  { sizeBytes, shrink, force }: Resize,
  otherClients: () => number,
): Promise<boolean> {
  return volume.exclusively(async () => {
    const served = await ownFor(context, volume);
    // Growing over space that a shrink has not dropped yet would expose old data.
    if (volume.shrink.isPending && sizeBytes > volume.record.sizeBytes) return false;
    const { id } = volume.record;
    const { epoch } = served;
    // An import shrinks the volume that it has created while its own client is attached.
    const refusesClients = !force && sizeBytes < volume.record.sizeBytes && volume.record.importer === null;
    if (refusesClients) await waitForDetach(context, () => volume.clients + otherClients());
    return volume.whileStopped(served, async () => {
      // A replay would bring data back beyond the new end.
      if (sizeBytes < volume.record.sizeBytes) served.writeLog?.expectDrained();
      if (refusesClients)
        refuseClients(
          volume.record,
          volume.clients + otherClients(),
          'with --force they get errors beyond the new end',
        );
      // `force` spares attached clients, which get errors beyond the new end, but not a disconnected one.
      const hasClients = volume.clients + otherClients() > 0;
      const keepsClients = force && hasClients && supports(context.level?.() ?? 0, 'oneWriter');
      const resize = { type: 'resize', id, epoch, sizeBytes, shrink, ...(keepsClients && { keepsClients }) } as const;
      await context.registry.propose<'resize'>(resize);
      return true;
    });
  });
}
