/** Measures the store at Ceph, so that no figure relies on the cluster's own accounting. */
import { assert, broken, forEachBounded, silentLog } from '../../../../src/base/index.ts';
import { BLOCKS_POOL, JOURNAL, MAPS_POOL } from '../../../../src/blocker/rados/binding.ts';
import { RadosClient } from '../../../../src/blocker/rados/client.ts';
import { batchesOf } from '../../../../src/blocker/rados/listing.ts';
import { monitorCommand } from '../../../../src/blocker/rados/monitors.ts';
import { poolDetails } from '../../../../src/blocker/rados/pools.ts';
import { storedBytes } from '../../../../src/blocker/rados/space-meter.ts';
import { systemClock } from '../../../../src/daemon/clock.ts';
import type { NodeConfig } from '../../../../src/daemon/config.ts';
import { radosLocation } from '../../../../src/daemon/open-store.ts';
import { measurePoolBytes } from '../../../ceph/counters.ts';
import { type Breakdown, type Measurements, sumBy } from './series.ts';

const PARALLEL_STATS = 16;

export async function measureStore({ store, clusterId }: NodeConfig, liveBytes: number): Promise<Measurements> {
  assert(store.kind === 'rados', 'the month runs on Ceph');
  const connection = {
    ...radosLocation(store, clusterId),
    onBlocklisted: () => broken('Ceph has blocklisted the soak'),
  };
  const client = await RadosClient.connect(connection, systemClock, silentLog);
  try {
    const [allocated, pools, objects] = await Promise.all([
      measurePoolBytes(store.cephConf, (command) => monitorCommand(client, command)),
      poolDetails(client),
      measureObjects(client),
    ]);
    // The space of one replica.
    const space = pools
      .filter(({ pool_name }) => [store.mapsPool, store.blocksPool].includes(pool_name))
      .map(({ pool_name, size }) => [pool_name, Number(allocated.get(pool_name)) / size / liveBytes] as const);
    return { space: sumBy(space), ...objects };
  } finally {
    await client.close();
  }
}

async function measureObjects(client: RadosClient): Promise<Measurements> {
  const names: string[] = [];
  for (const pool of [MAPS_POOL, BLOCKS_POOL]) for await (const batch of batchesOf(client, pool)) names.push(...batch);
  const segments = names.filter((name) => name.startsWith('journal.'));
  return {
    storeObjects: sumBy(names.map((name) => [name.split('.')[0]!, 1])),
    journals: await measureJournals(client, segments),
  };
}

/** The longest journal is a part of its own, because one volume or the object index may outweigh all others. */
async function measureJournals(client: RadosClient, segments: readonly string[]): Promise<Breakdown> {
  const sizes: [string, number][] = [];
  await forEachBounded(segments, PARALLEL_STATS, async (name) => {
    const [, log, segment] = name.split('.').map((digits) => Number.parseInt(digits, 16));
    // A checkpoint may have removed the segment since the listing.
    sizes.push([`log ${log}`, (await storedBytes(client, JOURNAL, log!, segment!)) ?? 0]);
  });
  const logs = Object.entries(sumBy(sizes)).sort((a, b) => b[1] - a[1]);
  return sumBy(logs.map(([log, bytes], rank) => [rank === 0 ? log : 'other logs', bytes]));
}
