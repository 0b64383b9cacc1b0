/** Finds nodes by their hosts, for orchestrators that name only the host of a guest. */
import type { AdminHandlers } from '../../api/handlers.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';

export function hostHandlers(cluster: ClusterAccess) {
  const { registry } = cluster;
  /** Omits a node that has not recorded its host yet. */
  async function nodesByHost() {
    await cluster.barrier();
    const nodes = registry.nodes().filter(({ host }) => host !== undefined);
    return Map.groupBy(nodes, ({ host }) => host!.toLowerCase());
  }
  return {
    async listHosts() {
      const hosts = [...(await nodesByHost())].sort(([a], [b]) => (a < b ? -1 : 1));
      return hosts.map(([host, nodes]) => ({ host, nodes: nodes.map(({ name }) => name).sort() }));
    },
    async nodeOfHost(input) {
      const host = input.host.toLowerCase();
      const [node, ...others] = (await nodesByHost()).get(host) ?? [];
      if (node === undefined)
        throw new ArchipelagoError('not-found', `no node of the cluster runs on host '${input.host}'`, {
          hint: '`archipelago node hosts` lists the hosts; `host` in node.toml gives one another name',
        });
      if (others.length === 0) return { host, node: node.name, up: node.alive };
      const names = [node, ...others].map(({ name }) => name).sort();
      throw new ArchipelagoError('conflict', `host '${input.host}' has several nodes: ${names.join(', ')}`, {
        hint: 'remove a node that no longer exists, or give all but one another `host` in node.toml',
      });
    },
  } satisfies Partial<AdminHandlers>;
}
