/** A search of Ceph's pools and of the disk cache for everything that the features have stored. */
import { expect, it } from 'vitest';
import { newPlace } from '../../../chaos/ceph/stores.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, newCluster } from '../support/cluster.ts';
import { plantEverything, searchAroundCheckpoints } from '../support/planted.ts';
import { run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

/** Writes each object of a namespace to files: its data, and its name with its attributes and its omap. */
const DUMP_POOLS = `
import rados, sys, urllib.parse
directory, conf, user, namespace, *pools = sys.argv[1:]
with rados.Rados(conffile=conf, rados_id=user) as cluster:
    for pool in pools:
        with cluster.open_ioctx(pool) as io:
            io.set_namespace(namespace)
            for each in io.list_objects():
                try:
                    data, pairs = each.read(each.stat()[0] or 1), list(io.get_xattrs(each.key))
                    after = ''
                    while after is not None:
                        with rados.ReadOpCtx() as operation:
                            found, _ = io.get_omap_vals(operation, after, '', 1000)
                            io.operate_read_op(operation, each.key)
                            omap = list(found)
                        pairs += omap
                        after = omap[-1][0] if omap else None
                except rados.ObjectNotFound:
                    continue
                path = f'{directory}/{pool}.{urllib.parse.quote(each.key, safe="")}'
                open(path, 'wb').write(data)
                open(path + '.meta', 'wb').write(b''.join(key.encode() + (value or b'') for key, value in pairs))`;

async function fillDiskCache(cluster: Cluster, snapshot: string): Promise<void> {
  const client = await NbdClient.connect(cluster.uri(snapshot, 'n1'));
  // Backwards, so that it is no scan.
  for (let offset = 1 << 19; offset >= 0; offset -= 4096) await client.read(offset, 4096);
  await client.close();
  await eventually('the disk cache has data', async () =>
    /^archipelago_disk_cache_written_bytes_total [1-9]/m.test(await cluster.admin('n1').metrics()),
  );
}

async function plantAndSearch(isEncrypted: boolean) {
  const { confFile, user, namespace, mapsPool, blocksPool } = newPlace(await sharedCeph());
  const cache = temporaryDirectory();
  const cluster = await newCluster();
  cluster.isEncrypted = isEncrypted;
  await cluster.up(
    ...['--nodes', '1', '--store', 'rados', '--disk-cache', cache, '--disk-cache-size', '32M'],
    ...['--ceph-conf', confFile, '--ceph-user', `client.${user}`, '--ceph-namespace', namespace],
  );
  const { planted, snapshot } = await plantEverything(cluster);
  await fillDiskCache(cluster, snapshot);
  const searches = await searchAroundCheckpoints(cluster, async () => {
    const dump = temporaryDirectory();
    await run('/usr/bin/python3', ['-c', DUMP_POOLS, dump, confFile, user, namespace, mapsPool, blocksPool]);
    return { pools: planted.search(dump), cache: planted.search(cache) };
  });
  return { ...searches, labels: planted.labels };
}

requireTools([...CEPH_TOOLS, 'qemu-img', 'qemu-io', 'python3-cryptography'])(
  'a search of the pools and the disk cache',
  () => {
    it('finds all content, names and secrets in a plain store', async () => {
      const { before, after, labels } = await plantAndSearch(false);
      for (const { pools, cache } of [before, after]) {
        expect(labels.filter((label) => !(label in pools))).toEqual([]);
        expect(cache).toHaveProperty(['volume content']);
      }
      expect(before.pools['Swift object name']).toEqual([expect.stringMatching(/journal/)]);
      expect(after.pools['Swift object name']).toContainEqual(expect.stringMatching(/page/));
    });

    it('finds nothing in an encrypted store', async () => {
      const { before, after } = await plantAndSearch(true);
      const nothing = { pools: {}, cache: {} };
      expect({ before, after }).toEqual({ before: nothing, after: nothing });
    });
  },
);
