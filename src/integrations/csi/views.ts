/** Volumes and snapshots as CSI messages. */
import type { VolumeView } from '../../api/admin.ts';
import type { AdminRequest } from '../../api/client/client.ts';
import { ACCOUNT_LABEL } from '../../base/index.ts';
import type { CsiVolume, Snapshot } from './messages.ts';
import { topologyOf, volumeIdOf } from './volume-ids.ts';

export async function volumesOf(api: AdminRequest): Promise<(view: VolumeView) => CsiVolume> {
  const node = await api('identity');
  return ({ size, id, labels }) => ({
    capacityBytes: size,
    volumeId: volumeIdOf(node, id),
    volumeContext: labels[ACCOUNT_LABEL] ? { account: labels[ACCOUNT_LABEL] } : {},
    contentSource: null,
    accessibleTopology: [topologyOf(node)],
  });
}

export async function snapshotsOf(api: AdminRequest): Promise<(view: VolumeView) => Snapshot> {
  const node = await api('identity');
  return (view) => {
    const createdMs = Date.parse(view.createdAt);
    return {
      sizeBytes: view.size,
      snapshotId: volumeIdOf(node, view.id),
      sourceVolumeId: view.originId === null ? '' : volumeIdOf(node, view.originId),
      creationTime: { seconds: Math.floor(createdMs / 1000), nanos: (createdMs % 1000) * 1e6 },
      readyToUse: true,
      groupSnapshotId: '',
    };
  };
}
