/** Lists and disconnects the clients of a volume, on all nodes. */
import type { ClientView, Output } from '../../../api/admin.ts';
import { isAddressOf } from '../../../base/index.ts';
import type { VolumeRecord } from '../../../registry/index.ts';
import type { ClusterAccess } from './cluster-access.ts';
import { endOwnership, stopIsolatedOwners } from './ending-ownership.ts';

/** Returns the clients on the nodes that respond. */
export async function listClients(cluster: ClusterAccess, { id, name }: VolumeRecord): Promise<ClientView[]> {
  // Older nodes lack the method.
  if (cluster.registry.level < 3) return [];
  const reported = await cluster.reportedClients([id]);
  const nodes = cluster.members().filter((node) => reported.get(node)?.length !== 0);
  const lists = await cluster.tryNodes(nodes, 'clients', () => ({ id, name }));
  return nodes.flatMap((node, place) => (lists[place] ?? []).map((address) => ({ node, address })));
}

/**
 * Disconnects all clients, or those with the address `client`. None of their writes can take effect after this has
 * resolved. That includes an unresponsive node: it applies the disconnect before it receives the next epoch.
 */
export async function disconnectClients(
  cluster: ClusterAccess,
  volume: VolumeRecord,
  client: string | null,
): Promise<Output<'disconnectClients'>> {
  const attached = await listClients(cluster, volume);
  await stopIsolatedOwners(cluster, volume);
  await endOwnership(cluster, await cluster.propose({ type: 'disconnect', id: volume.id, client }));
  await cluster.settle();
  const clients = attached.filter(({ address }) => client === null || isAddressOf(address, client));
  return { name: volume.name, disconnected: clients.length, clients };
}
