import type { AdminRequest } from '../../api/client/client.ts';
import { replayCloneName } from '../../base/index.ts';
import type { HostDevices } from './host-devices.ts';
import { removeTemporary } from './temporary-volumes.ts';

/**
 * Resolves to a writable clone and its device, with the current content of a volume or snapshot. Replaces a clone that
 * an earlier mount on this host has left.
 */
export async function attachReplayClone(
  api: AdminRequest,
  devices: HostDevices,
  id: string,
): Promise<{ id: string; device: string }> {
  const name = replayCloneName(id, (await api('identity')).name);
  const snapshotName = `${name}@source`;
  await devices.detachStandIn(id);
  for (const leftover of [name, snapshotName]) await removeTemporary(api, leftover);
  const source = await api('volumeInfo', { name: `id:${id}` });
  const snapshot =
    source.kind === 'snapshot'
      ? source
      : await api('snapshotVolume', { name: `id:${id}`, body: { name: snapshotName } });
  try {
    const clone = await api('cloneSnapshot', { name: `id:${snapshot.id}`, body: { name } });
    const { device } = await devices.attach({ id: clone.id, name, readOnly: false, standsInFor: id });
    return { id: clone.id, device };
  } catch (error) {
    await removeTemporary(api, name);
    throw error;
  } finally {
    await removeTemporary(api, snapshotName);
  }
}
