/**
 * Prepares a file system for read-only mounts on several hosts. A snapshot of a running pod's volume has a dirty
 * journal, which a read-only host cannot replay, so the controller replays it before the volume is published. The
 * volume is opened exclusively for this node in the meantime, which also fences any earlier attempt that crashed.
 */

import { join } from 'node:path';
import type { AdminRequest } from '../../api/client/client.ts';
import { mountVolume } from '../host-device/file-systems.ts';
import type { HostDevices } from '../host-device/host-devices.ts';
import { makePrivateDirectory } from '../host-device/private-directory.ts';
import { fileSystemOf, isForReading, isForSeveralNodes } from './capabilities.ts';
import type { VolumeCapability } from './messages.ts';
import { unpublish } from './target-mounts.ts';
import { get } from './volume-ids.ts';

/** Parent directory of the temporary mounts. */
export const PREPARING = '/run/archipelago/preparing';

export function isForReaders(capability: VolumeCapability): boolean {
  return capability.mount !== null && isForReading(capability) && isForSeveralNodes(capability);
}

export async function prepareForReaders(
  api: AdminRequest,
  devices: HostDevices,
  volumeId: string,
  capability: VolumeCapability,
): Promise<void> {
  const volume = await get(api, volumeId, 'volume');
  const { id, name, hold } = volume;
  // The volume is already published to its readers.
  if (hold.mode === 'shared') return;
  const node = (await api('identity')).name;
  const { openings } = await api('openVolume', { name: `id:${id}`, body: { sticky: true, force: true, node } });
  const path = join(PREPARING, volumeId);
  await unpublish(path);
  try {
    const { device } = await devices.attach({ id, name, readOnly: false, opening: openings[node] as number });
    await makePrivateDirectory(PREPARING);
    await makePrivateDirectory(path);
    await mountVolume(
      api,
      { volume, device, path, fileSystem: fileSystemOf(capability), readOnly: false, options: [] },
      devices,
    );
  } finally {
    await unpublish(path);
    await devices.detach(id);
    await api('closeVolume', { name: `id:${id}`, query: { ifOpen: true, node } });
  }
}
