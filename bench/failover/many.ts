/** Takeover of all volumes of a dead node, each with a writer at another node. */

import type { Cluster } from '../../chaos/process/cluster.ts';
import { volumePath } from '../../chaos/process/raw-admin.ts';
import { sleep } from '../../chaos/process/wait.ts';
import { assert } from '../../src/base/index.ts';
import { NbdClient } from '../../src/nbd/client.ts';
import type { BenchResult } from '../main.ts';
import { figure, note, percentile } from '../support/figures.ts';
import { DATA } from '../support/nbd.ts';

const SIZE = 64 << 20;
const PARALLEL = 4;
const REST_MS = 2000;
const LIMIT_MS = 10_000;

export async function measureMany(cluster: Cluster, count: number): Promise<BenchResult[]> {
  const [dying, staying] = ['n1', 'n2'];
  const admin = cluster.admin(staying);
  const names = Array.from({ length: count }, (_, place) => `many-${place}`);
  const clients = new Map<string, NbdClient>();
  const left = [...names];
  const make = async (): Promise<void> => {
    for (let name = left.pop(); name !== undefined; name = left.pop()) {
      await admin.call('POST', '/v1/volumes', { name, size: SIZE });
      const client = await NbdClient.connect(cluster.uri(name, staying));
      clients.set(name, client);
      await client.write(0, DATA.subarray(0, 4096));
      // The migration must follow the client's first write, which moves the volume to the client's node.
      await admin.call('POST', volumePath(name, 'migrate'), { to: dying });
      await client.write(0, DATA.subarray(0, 4096));
    }
  };
  await Promise.all(Array.from({ length: PARALLEL }, make));
  note(`${count} volumes are owned by ${dying}, each with a writer at ${staying}`);
  await sleep(REST_MS);
  const volumes = await admin.call<{ owner: { node: string } | null }[]>('GET', '/v1/volumes');
  assert(
    volumes.filter(({ owner }) => owner?.node === dying).length === count,
    'the volumes are where the death will be',
  );
  const began = performance.now();
  cluster.signal(dying, 'SIGKILL');
  const answers = await Promise.all(
    [...clients.values()].map(async (client) => {
      await client.write(4096, DATA.subarray(0, 4096));
      const writtenMs = performance.now() - began;
      await client.flush();
      return { writtenMs, flushedMs: performance.now() - began };
    }),
  );
  for (const client of clients.values()) await client.close();
  const waits = answers.map(({ writtenMs }) => writtenMs);
  const flushes = answers.map(({ flushedMs }) => flushedMs);
  return [
    figure(`first of ${count} volumes of a dead node writes again`, Math.min(...waits), null, 'ms', null),
    figure(`half of ${count} volumes of a dead node write again`, percentile(waits, 50), null, 'ms', null),
    figure(`all ${count} volumes of a dead node write again`, Math.max(...waits), null, 'ms', {
      of: 'ours',
      limit: LIMIT_MS,
    }),
    figure(`all ${count} have flushed that`, Math.max(...flushes), null, 'ms', null),
  ];
}
