/** Renames a volume or snapshot. */

import type { Output } from '../../api/admin.ts';
import type { Input } from '../../api/handlers.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { reservedNamesOf, type VolumeRecord } from '../../registry/index.ts';
import { listClients } from './clients.ts';
import { proposeKeeping } from './keeping.ts';
import { viewVolume } from './lists.ts';
import { checkNewName } from './new-names.ts';
import { giveName, nodesAwaiting, stopStaleLookups, waitUntilFree } from './reserved-names.ts';

export async function renameVolume(
  cluster: ClusterAccess,
  volume: string,
  name: string,
  signal?: AbortSignal,
): Promise<{ record: VolumeRecord; oldName: string }> {
  let oldName = name;
  const record = await proposeKeeping(cluster, { volume, signal }, (before) => {
    oldName = before.name;
    return { type: 'rename', id: before.id, name };
  });
  await stopStaleLookups(cluster, record);
  return { record, oldName };
}

export async function renameAndWarn(
  cluster: ClusterAccess,
  { name, body }: Input<'renameVolume'>,
  signal: AbortSignal,
): Promise<Output<'renameVolume'>> {
  await checkNewName(cluster, { name: body.name, renamed: name });
  const { record, oldName } = await giveName(cluster, body, () => renameVolume(cluster, name, body.name, signal));
  const [view, warning] = await Promise.all([viewVolume(cluster, record), describeClients(cluster, record, oldName)]);
  if (warning !== null) return { ...view, warnings: [warning] };
  // Without a client, the old name must lead nowhere once the rename has returned.
  await waitUntilFree(cluster, oldName);
  return view;
}

/** Returns null if no client uses the old name. */
async function describeClients(cluster: ClusterAccess, record: VolumeRecord, oldName: string): Promise<string | null> {
  if (oldName === record.name) return null;
  const { attached, unresponsiveNodes } = await listClients(cluster, record, oldName);
  const awaiting = nodesAwaiting(cluster.registry, record, oldName);
  const nodes = new Set([...attached.map(({ node }) => node), ...awaiting, ...unresponsiveNodes]);
  if (nodes.size === 0) return null;
  const uses = attached.length > 0 ? 'is attached' : 'may still reconnect';
  const effect = reservedNamesOf(cluster.registry.byId(record.id) ?? record).includes(oldName)
    ? 'The name leads to this volume until the client stops; change its configuration before its next start'
    : 'If it reconnects, it gets an error, or whichever volume has that name by then';
  return `a client at ${[...nodes].sort().join(', ')} ${uses} by the old name '${oldName}'. ${effect}`;
}
