/** The second phase of a shrink: drops the data beyond the new end. */
import { assert } from '../base/index.ts';
import type { VolumeRecord } from '../registry/index.ts';
import type { VolumeContext } from './context.ts';
import type { ServedVolume } from './serving/served-volume.ts';

/** Finishes a shrink whose blocks were not dropped yet. Must run before anything else uses the volume. */
export async function dropShrunkSpace(
  { registry }: VolumeContext,
  { id, zeroFromBytes }: VolumeRecord,
  served: ServedVolume,
): Promise<void> {
  if (zeroFromBytes === null) return;
  assert(served.owned !== null, 'shrunk space is dropped by the owner');
  await served.truncate(zeroFromBytes);
  await served.owned.map.flush();
  await registry.propose<'clearZeroFrom'>({ type: 'clearZeroFrom', id, epoch: served.epoch, zeroFromBytes });
}
