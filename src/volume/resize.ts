/** The owner's part of a resize. */
import type { VolumeRecord } from '../registry/index.ts';
import type { VolumeContext } from './context.ts';
import { OPEN_TIMEOUT_MS, refuseClients, waitForDetach } from './operations.ts';
import { dropShrunkSpace } from './shrink.ts';
import type { Volume } from './volume.ts';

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
