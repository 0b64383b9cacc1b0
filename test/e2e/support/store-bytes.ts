/** A cluster of three nodes, and the space that its store uses. */
import { join } from 'node:path';
import { newPlace } from '../../../chaos/ceph/stores.ts';
import { type Cluster, prepareCluster } from '../../../chaos/process/cluster.ts';
import { allocatedBytes } from '../../../chaos/process/store-files.ts';
import { RESERVE } from '../../../src/blocker/file/layout.ts';
import { sharedCeph } from './ceph.ts';
import { atTestEnd, run } from './processes.ts';

/** Prints the sum of a Python expression over the objects in a namespace. */
const sumOverObjects = (expression: string) => `
import rados, sys
conf, user, namespace, *pools = sys.argv[1:]
data_bytes = lambda data: 4096 * sum(any(data[at:at + 4096]) for at in range(0, len(data), 4096))
total = 0
with rados.Rados(conffile=conf, rados_id=user) as cluster:
    for pool in pools:
        with cluster.open_ioctx(pool) as io:
            io.set_namespace(namespace)
            for each in io.list_objects():
                try: total += ${expression}
                except rados.ObjectNotFound: pass
print(total)`;

export const RADOS_BYTES = sumOverObjects('each.stat()[0]');
/** Counts only the pages with data, because the size of a sparse object includes its holes. */
export const RADOS_DATA_BYTES = sumOverObjects('data_bytes(each.read(each.stat()[0] or 1))');

export interface MeasuredCluster {
  readonly cluster: Cluster;
  readonly storeBytes: () => Promise<number>;
}

/** The cluster ends with the test. */
export async function startMeasuredCluster(store: 'file' | 'rados', script = RADOS_BYTES): Promise<MeasuredCluster> {
  if (store === 'file') {
    const cluster = await prepareCluster(atTestEnd);
    await cluster.up('--store', store);
    const directory = join(cluster.directory, 'store');
    // The reserve holds no data, and its size does not depend on the files that exist.
    return { cluster, storeBytes: async () => allocatedBytes(directory) - allocatedBytes(join(directory, RESERVE)) };
  }
  const { confFile, user, namespace, mapsPool, blocksPool } = newPlace(await sharedCeph());
  const cluster = await prepareCluster(atTestEnd);
  await cluster.up(
    '--store',
    store,
    '--ceph-conf',
    confFile,
    '--ceph-user',
    `client.${user}`,
    '--ceph-namespace',
    namespace,
  );
  const place = [confFile, user, namespace, mapsPool, blocksPool];
  return { cluster, storeBytes: async () => Number(await run('/usr/bin/python3', ['-c', script, ...place])) };
}
