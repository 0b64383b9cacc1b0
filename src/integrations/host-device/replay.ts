/**
 * A snapshot of a mounted volume has a journal that must be replayed, which the kernel cannot do on a read-only device.
 * Such a file system is mounted from a temporary clone instead. The clone's device stands in for that of the volume,
 * and is removed with it.
 */
import type { IdentityView, VolumeView } from '../../api/admin.ts';
import { volumePath } from '../../api/client.ts';
import type { HostDevices } from './host-devices.ts';
import { type Ask, removeTemporary } from './temporary-volumes.ts';

/**
 * Resolves to a writable device with the current content of a volume or snapshot. Replaces a clone that an earlier
 * mount on this host has left.
 */
export async function attachReplayClone(ask: Ask, devices: HostDevices, id: string): Promise<string> {
  const name = `archipelago-replay-${id}-${(await ask<IdentityView>('GET', '/v1/node')).name}`;
  const snapshotName = `${name}@source`;
  await devices.detachStandIn(id);
  for (const leftover of [name, snapshotName]) await removeTemporary(ask, leftover);
  const source = await ask<VolumeView>('GET', volumePath(`id:${id}`));
  const snapshot =
    source.kind === 'snapshot'
      ? source
      : await ask<VolumeView>('POST', volumePath(`id:${id}`, 'snapshot'), { name: snapshotName });
  try {
    const clone = await ask<VolumeView>('POST', `/v1/snapshots/id:${snapshot.id}/clone`, { name });
    return (await devices.attach({ id: clone.id, name, readOnly: false, standsInFor: id })).device;
  } catch (error) {
    await removeTemporary(ask, name);
    throw error;
  } finally {
    await removeTemporary(ask, snapshotName);
  }
}
