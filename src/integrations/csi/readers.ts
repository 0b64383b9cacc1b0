/**
 * File systems that several hosts will mount for reading. None of them may write, so none can replay the journal that a
 * snapshot has of a running pod: that is done here, before anybody has the volume. It is open for this node alone
 * meanwhile, and whatever an attempt has left that died changes nothing more.
 */

import { join } from 'node:path';
import type { LockView } from '../../api/admin.ts';
import { mountVolume } from '../host-device/file-systems.ts';
import type { HostDevices } from '../host-device/host-devices.ts';
import { makePrivateDirectory } from '../host-device/private-directory.ts';
import { fileSystemOf, isForReading, isForSeveralNodes } from './capabilities.ts';
import type { VolumeCapability } from './messages.ts';
import { unpublish } from './places.ts';
import { type Ask, get, thisNode } from './volume-ids.ts';

/** Where they are mounted meanwhile. */
export const PREPARING = '/run/archipelago/preparing';

export function isForReaders(capability: VolumeCapability): boolean {
  return capability.mount !== null && isForReading(capability) && isForSeveralNodes(capability);
}

export async function prepareForReaders(
  ask: Ask,
  devices: HostDevices,
  volumeId: string,
  capability: VolumeCapability,
): Promise<void> {
  const volume = await get(ask, volumeId, 'volume');
  const { id, name, hold } = volume;
  // They have it already.
  if (hold.mode === 'shared') return;
  const node = (await thisNode(ask)).name;
  const { openings } = await ask<LockView>('POST', volume.path('open'), { sticky: true, force: true, node });
  const path = join(PREPARING, volumeId);
  await unpublish(path);
  try {
    const { device } = await devices.attach({ id, name, readOnly: false, opening: openings[node] as number });
    await makePrivateDirectory(PREPARING);
    await makePrivateDirectory(path);
    await mountVolume(
      ask,
      { volume, device, path, fileSystem: fileSystemOf(capability), readOnly: false, options: [] },
      devices,
    );
  } finally {
    await unpublish(path);
    await devices.detach(id);
    await ask('POST', `${volume.path('close')}?${new URLSearchParams({ ifOpen: 'true', node })}`);
  }
}
