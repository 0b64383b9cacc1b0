/** Fills a cluster like a small cloud: an image, its clones, databases, snapshots, and clients that cause load. */
import type { Cluster } from '../../../chaos/process/cluster.ts';
import type { AtEnd } from '../../../chaos/process/ending.ts';
import { volumePath } from '../../../chaos/process/raw-admin.ts';
import { Prng } from '../../../src/base/index.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { sleep } from './wait.ts';

const MIB = 1 << 20;
const REGION_BYTES = 16 * MIB;
const ROUND_MS = 20;

interface Guest {
  readonly volume: string;
  readonly node: string;
  /** The mean number of requests in a round. */
  readonly requests: number;
  readonly requestBytes: number;
  readonly writeShare: number;
}

const GUESTS: readonly Guest[] = [
  { volume: 'postgres-main', node: 'n1', requests: 36, requestBytes: 8192, writeShare: 0.35 },
  { volume: 'kafka-log-0', node: 'n2', requests: 9, requestBytes: 65_536, writeShare: 0.6 },
  { volume: 'postgres-replica', node: 'n3', requests: 16, requestBytes: 8192, writeShare: 0.2 },
  { volume: 'web-01', node: 'n2', requests: 7, requestBytes: 16_384, writeShare: 0.1 },
  { volume: 'web-02', node: 'n3', requests: 5, requestBytes: 16_384, writeShare: 0.1 },
  { volume: 'ci-runner-7', node: 'n1', requests: 3, requestBytes: 131_072, writeShare: 0.3 },
];

/** Needs the nodes n1 to n3. The clients run until `atEnd`. */
export async function makeBusy(atEnd: AtEnd, cluster: Cluster): Promise<void> {
  const post = (path: string, body: object) => cluster.admin('n1').call('POST', path, body);
  const snapshot = (volume: string, name: string) => post(volumePath(volume, 'snapshot'), { name });
  await cluster.createVolume('debian-13', '20G');
  const image = await NbdClient.connect(cluster.uri('debian-13', 'n1'));
  for (let offset = 0; offset < REGION_BYTES; offset += MIB) await image.write(offset, Buffer.alloc(MIB, 'image'));
  await image.close();
  await snapshot('debian-13', 'debian-13@golden');
  for (const name of ['web-01', 'web-02', 'web-03', 'ci-runner-7', 'bastion'])
    await post('/v1/snapshots/debian-13@golden/clone', { name });
  await cluster.createVolume('postgres-main', '500G');
  await cluster.createVolume('postgres-replica', '500G');
  await cluster.createVolume('kafka-log-0', '200G');
  for (const { volume } of GUESTS)
    await post(volumePath(volume, 'labels'), { app: volume.split('-')[0], env: 'production' });
  await Promise.all(GUESTS.map((guest, seed) => startGuest(atEnd, cluster, guest, new Prng(seed + 1))));
  await snapshot('postgres-main', 'postgres-main@nightly');
  await snapshot('web-01', 'web-01@before-upgrade');
}

async function startGuest(atEnd: AtEnd, cluster: Cluster, guest: Guest, prng: Prng): Promise<void> {
  const { requests, requestBytes, writeShare } = guest;
  const client = await NbdClient.connect(cluster.uri(guest.volume, guest.node));
  const data = Buffer.alloc(requestBytes, guest.volume);
  await client.write(0, data);
  const request = () => {
    const offset = prng.below(REGION_BYTES / requestBytes) * requestBytes;
    return prng.chance(writeShare) ? client.write(offset, data) : client.read(offset, requestBytes);
  };
  const run = async () => {
    // The intensity is a random walk that tends back to 1.
    for (let intensity = 1; ; intensity += 0.16 * (prng.unit() - 0.5) + 0.004 * (1 - intensity)) {
      const round = Array.from({ length: Math.max(1, Math.round(requests * intensity)) }, request);
      await Promise.all([sleep(ROUND_MS), ...round]);
    }
  };
  // The loop ends with the connection: at the end, or when a test kills the node.
  run().catch(() => {});
  atEnd(() => client.close());
}
