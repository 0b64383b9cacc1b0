/**
 * The sticky exclusive open that keeps a second host from mounting a volume for writing. A label on the volume records
 * that `volume map --mount` took it, so `volume unmap` releases it even after a reboot, and never releases an open that
 * an operator or a platform took.
 */

import type { HoldView, VolumeInfoView } from '../../api/admin.ts';
import type { AdminRequest } from '../../api/client/client.ts';
import { ArchipelagoError, MOUNTED_LABEL } from '../../base/index.ts';

/** The node's previous open mode, which `releaseMountLock` restores. */
const EARLIER = {
  none: null,
  exclusive: { shared: false },
  shared: { shared: true },
  'shared-sticky': { shared: true, sticky: true },
} as const;
type Earlier = keyof typeof EARLIER;

type LockableVolume = Pick<VolumeInfoView, 'id' | 'name' | 'labels' | 'hold'>;

export interface MountLock {
  /** As in `HoldView`. Undefined for a lock. */
  readonly opening: number | undefined;
  /** Whether this call opened the volume. */
  readonly isNew: boolean;
}

/**
 * Opens the volume exclusively for the node behind `api`. `isMounted` means that the host already has the volume
 * mounted.
 */
export async function takeMountLock(api: AdminRequest, volume: LockableVolume, isMounted: boolean): Promise<MountLock> {
  const { id, name, hold } = volume;
  const { name: node } = await api('identity');
  if (isMounted && hold.fenced.includes(node)) {
    const hint = 'run `archipelago volume unmap` first: the mounted file system is stale';
    throw new ArchipelagoError('in-use', `volume '${name}' was taken from node ${node} by force while it was mounted`, {
      hint,
    });
  }
  if (hold.holder === node && (hold.mode === 'locked' || hold.sticky.includes(node)))
    return { opening: hold.openings[node], isNew: false };
  const opened = await api('openVolume', { name: `id:${id}`, body: { shared: false, sticky: true } }).catch(
    (error: unknown) => {
      const { code, message } = ArchipelagoError.from(error, 'opening the volume');
      if (code !== 'in-use') throw error;
      const hint =
        'unmap or close it on that host; ' +
        `if the host is down, run \`archipelago volume unlock ${name} --force\` and map it again`;
      throw new ArchipelagoError('in-use', `${message}; a second writer would destroy its file system`, {
        cause: error,
        hint,
      });
    },
  );
  const earlier = earlierOpen(hold, node);
  const body = { [MOUNTED_LABEL]: `${id} ${node} ${opened.openings[node]} ${earlier}` };
  await api('labelVolume', { name: `id:${id}`, body }).catch(async (error: unknown) => {
    await restore(api, id, earlier);
    throw error;
  });
  return { opening: opened.openings[node], isNew: true };
}

/** Releases the open, but only if `takeMountLock` took the current one for the node behind `api`. */
export async function releaseMountLock(api: AdminRequest, { id, labels, hold }: LockableVolume): Promise<void> {
  const [volumeId, node, opening, earlier = ''] = labels[MOUNTED_LABEL]?.split(' ') ?? [];
  if (volumeId !== id || node !== (await api('identity')).name) return;
  const isCurrent = hold.mode === 'exclusive' && String(hold.openings[node]) === opening;
  if (isCurrent && Object.hasOwn(EARLIER, earlier)) await restore(api, id, earlier as Earlier);
  // Another host may have taken the volume and replaced the label since the close.
  const now = await api('volumeInfo', { name: `id:${id}` });
  if (now.labels[MOUNTED_LABEL] === labels[MOUNTED_LABEL])
    await api('labelVolume', { name: `id:${id}`, body: { [MOUNTED_LABEL]: null } });
}

function earlierOpen({ mode, nodes, sticky }: HoldView, node: string): Earlier {
  if (!nodes.includes(node)) return 'none';
  if (mode !== 'shared') return 'exclusive';
  return sticky.includes(node) ? 'shared-sticky' : 'shared';
}

async function restore(api: AdminRequest, id: string, earlier: Earlier): Promise<void> {
  // Only a close ends stickiness.
  if (earlier !== 'shared-sticky') await api('closeVolume', { name: `id:${id}`, query: { ifOpen: true } });
  if (earlier !== 'none') await api('openVolume', { name: `id:${id}`, body: EARLIER[earlier] });
}
