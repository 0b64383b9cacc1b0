/** Lists and disconnects the clients of a volume, on all nodes. */
import type { ClientView, Output } from '../../api/admin.ts';
import { isAddressOf } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { ClientDetails, ClientsQuery } from '../../cluster/protocol.ts';
import { endpointOf } from '../../daemon/announced.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { changeVolume, isStale, proposeChange } from './changing.ts';
import { endOwnership, stopIsolatedOwners } from './ending-ownership.ts';
import { unresponsiveNodesOf } from './stats.ts';

/** Returns the clients on the nodes that respond, and the other nodes that may have some. */
export function listClients(cluster: ClusterAccess, record: VolumeRecord, attachedAs?: string) {
  return gatherClients(cluster, record, { attachedAs });
}

/** Like `listClients`, with the details. Those may take a request to the volume's owner. */
export function describeClients(cluster: ClusterAccess, record: VolumeRecord) {
  return gatherClients(cluster, record, { withDetails: true });
}

async function gatherClients(
  cluster: ClusterAccess,
  record: VolumeRecord,
  query: Pick<ClientsQuery, 'attachedAs' | 'withDetails'>,
): Promise<{ attached: ClientView[]; unresponsiveNodes: string[] }> {
  const { id, name } = record;
  const { nodes, reported } = await findClientNodes(cluster, record);
  const lists = await cluster.tryNodes(nodes, 'clients', () => ({ id, name, ...query }));
  const failed = nodes.flatMap((node, place) => (lists[place] === null ? { node, reported: reported.get(node) } : []));
  return {
    attached: nodes.flatMap((node, place) => (lists[place] ?? []).map((client) => clientView(cluster, node, client))),
    unresponsiveNodes: unresponsiveNodesOf(cluster, record, failed),
  };
}

/** Waits until the responsive nodes with clients of the volume have applied all commands that are committed now. */
export async function settleClientNodes(cluster: ClusterAccess, record: VolumeRecord): Promise<void> {
  const { nodes } = await findClientNodes(cluster, record);
  await cluster.tryNodes(nodes, 'settle', () => ({}));
}

/** A node without a current report may have clients too. */
async function findClientNodes(cluster: ClusterAccess, { id }: VolumeRecord) {
  const reported = await cluster.reportedClients([id]);
  return { nodes: cluster.members().filter((node) => reported.get(node)?.length !== 0), reported };
}

function clientView({ registry }: ClusterAccess, node: string, client: string | ClientDetails): ClientView {
  const { address, ...details } = typeof client === 'string' ? { address: client } : client;
  const record = registry.node(node);
  const tcpHost = /^\[?(.+?)\]?:\d+$/.exec(address)?.[1];
  // A client of a Unix socket runs on the host of its node.
  const host = tcpHost ?? record?.host ?? endpointOf(record?.controlAddresses)?.host;
  return { node, address, ...(host !== undefined && { host }), ...details };
}

/**
 * Disconnects all clients, or those with the address `client`. None of their writes can take effect after this has
 * resolved. That includes an unresponsive node: it applies the disconnect before it receives the next epoch.
 */
export async function disconnectClients(
  cluster: ClusterAccess,
  volume: VolumeRecord,
  client: string | null,
  signal?: AbortSignal,
): Promise<Output<'disconnectClients'>> {
  const command = { type: 'disconnect', id: volume.id, client } as const;
  const request = { volume: `id:${volume.id}`, first: volume, signal, retryOn: isStale };
  let listing: ReturnType<typeof listClients> | undefined;
  const { record, attached, unresponsiveNodes } = await changeVolume(cluster, request, async (change) => {
    // A retry must not wait for unresponsive nodes again, or it could lose every race.
    listing ??= listClients(cluster, change.record);
    const listed = await listing;
    await stopIsolatedOwners(cluster, change.record);
    return { ...listed, record: await change.propose(command) };
  });
  await endOwnership(cluster, record);
  // An owner that has expired only now is on record again as a node that may have clients.
  const hasExpired = record.owner !== null && cluster.registry.node(record.owner.node)?.alive === false;
  if (client === null && hasExpired)
    await endOwnership(cluster, await proposeChange(cluster, { volume: request.volume, signal }, () => command));
  await cluster.settle();
  const clients = attached.filter(({ address }) => client === null || isAddressOf(address, client));
  return {
    name: volume.name,
    disconnected: clients.length,
    clients,
    ...(unresponsiveNodes.length > 0 && { unresponsiveNodes }),
  };
}
