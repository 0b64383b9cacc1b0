/** Measures the store at Ceph, so that no figure relies on the cluster's own accounting. */
import { assert, broken, forEachBounded, silentLog } from '../../../../src/base/index.ts';
import { BLOCKS_POOL, JOURNAL, MAPS_POOL } from '../../../../src/blocker/rados/binding.ts';
import { RadosClient, type RadosConnection } from '../../../../src/blocker/rados/client.ts';
import { batchesOf } from '../../../../src/blocker/rados/listing.ts';
import { monitorCommand } from '../../../../src/blocker/rados/monitors.ts';
import { poolDetails } from '../../../../src/blocker/rados/pools.ts';
import { storedBytes } from '../../../../src/blocker/rados/space-meter.ts';
import { systemClock } from '../../../../src/daemon/clock.ts';
import type { NodeConfig } from '../../../../src/daemon/config.ts';
import { radosLocation } from '../../../../src/daemon/open-store.ts';
import { CLASS_POOLS } from '../../../ceph/cluster.ts';
import { measurePoolBytes } from '../../../ceph/counters.ts';
import { type Measurements, sumBy } from './series.ts';

const PARALLEL_STATS = 16;
/** Two data chunks and one parity chunk. */
const ERASURE_CODED_REDUNDANCY = 1.5;

export function measureStore(config: NodeConfig, liveBytes: number): Promise<Measurements> {
  return withClient(config, async (client, { confFile, mapsPool, blocksPool }) => {
    const pools = (await poolDetails(client)).filter(({ pool_name }) =>
      [mapsPool, blocksPool, CLASS_POOLS.cold].includes(pool_name),
    );
    const names = [...(await listPool(client, MAPS_POOL)), ...(await listPool(client, BLOCKS_POOL))];
    if (pools.some(({ pool_name }) => pool_name === CLASS_POOLS.cold)) {
      const pool = client.addPool();
      await client.openPool(pool, CLASS_POOLS.cold);
      names.push(...(await listPool(client, pool)));
    }
    const allocated = await measurePoolBytes(confFile, (command) => monitorCommand(client, command));
    // The space of one replica, or of the data chunks.
    const space = pools.map(({ pool_name, size }) => {
      const redundancy = pool_name === CLASS_POOLS.cold ? ERASURE_CODED_REDUNDANCY : size;
      return [pool_name, Number(allocated.get(pool_name)) / redundancy / liveBytes] as const;
    });
    return { space: sumBy(space), storeObjects: sumBy(names.map((name) => [name.split('.')[0]!, 1])) };
  });
}

/** The longest journal is a figure of its own, because one volume or the object index may outweigh all others. */
export function measureJournals(config: NodeConfig): Promise<Measurements> {
  return withClient(config, async (client) => {
    const segments = (await listPool(client, MAPS_POOL)).filter((name) => name.startsWith('journal.'));
    const sizes: [string, number][] = [];
    await forEachBounded(segments, PARALLEL_STATS, async (name) => {
      const [, log, segment] = name.split('.').map((digits) => Number.parseInt(digits, 16));
      // A checkpoint may have removed the segment since the listing.
      sizes.push([`log ${log}`, (await storedBytes(client, JOURNAL, log!, segment!)) ?? 0]);
    });
    const logs = Object.entries(sumBy(sizes)).sort((a, b) => b[1] - a[1]);
    return { longestJournal: sumBy(logs.slice(0, 1)), journals: sumBy(logs.slice(1)) };
  });
}

async function withClient(
  { store, clusterId }: NodeConfig,
  measure: (client: RadosClient, connection: RadosConnection) => Promise<Measurements>,
): Promise<Measurements> {
  assert(store.kind === 'rados', 'the month runs on Ceph');
  const onBlocklisted = () => broken('Ceph has blocklisted the soak');
  const connection = { ...radosLocation(store, clusterId), onBlocklisted };
  const client = await RadosClient.connect(connection, systemClock, silentLog);
  return measure(client, connection).finally(() => client.close());
}

async function listPool(client: RadosClient, pool: number): Promise<string[]> {
  const names: string[] = [];
  for await (const batch of batchesOf(client, pool)) names.push(...batch);
  return names;
}
