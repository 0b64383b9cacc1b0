/** The state of Ceph's OSDs, from its monitors. */
import type { RadosClient } from './client.ts';
import { monitorCommand } from './monitors.ts';

/** Also has the hosts and racks above the OSDs, without a weight. */
interface OsdTree {
  readonly nodes: readonly { readonly id: number; readonly reweight?: number }[];
}

/** Omits the OSDs that are marked out, because Ceph places no data on them. */
export async function findDownOsds(client: RadosClient): Promise<number[]> {
  const { nodes } = await monitorCommand<OsdTree>(client, { prefix: 'osd tree', states: ['down'] });
  return nodes.flatMap(({ id, reweight = 0 }) => (reweight > 0 ? id : [])).sort((a, b) => a - b);
}
