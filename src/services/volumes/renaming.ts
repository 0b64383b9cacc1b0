/** Renames a volume or snapshot. */

import { supports } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { endOwnership } from './ending-ownership.ts';
import { proposeKeeping } from './keeping.ts';

export async function renameVolume(
  cluster: ClusterAccess,
  volume: string,
  name: string,
  signal?: AbortSignal,
): Promise<VolumeRecord> {
  const record = await proposeKeeping(cluster, { volume, signal }, ({ id }) => ({ type: 'rename', id, name }));
  // An isolated node still resolves the old name, which may pass to another volume. It cannot serve this volume once
  // the ownership has ended, because it receives the next epoch only after the new name.
  const mayBeServed = !record.clean && supports(cluster.registry.level, 'release');
  if (mayBeServed && (await cluster.settle()).length > 0) await endOwnership(cluster, record);
  return record;
}
