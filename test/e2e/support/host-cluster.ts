/** Queries of a cluster on test hosts, whose store is their Ceph. */
import type { ClusterStatus } from '../../../chaos/process/cluster.ts';
import type { Host } from './host.ts';
import { RADOS_BYTES } from './store-bytes.ts';
import { eventually } from './wait.ts';

export async function waitForVoters(readStatus: () => Promise<ClusterStatus>): Promise<void> {
  await eventually('all nodes are up and vote', async () =>
    (await readStatus()).nodes.every(({ lease, role }) => lease && role === 'voter'),
  );
}

/** The total size of the cluster's RADOS objects, according to Ceph. */
export async function readPoolBytes(host: Host, namespace: string): Promise<number> {
  const place = `/etc/ceph/ceph.conf archipelago ${namespace} maps blocks`;
  return Number(await host.run(`python3 - ${place} <<'END'\n${RADOS_BYTES}\nEND`));
}
