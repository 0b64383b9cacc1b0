import type { Cluster } from '../../chaos/process/cluster.ts';
import { sleep } from '../../chaos/process/wait.ts';
import { runFio } from '../support/fio.ts';

const GUESTS = 12;
const SIZE = 512 << 20;
const ASK_EVERY_MS = 200;

/** Saturates the disk with writers. Returns their throughput, and the latency of registry changes meanwhile. */
export async function saturate(
  cluster: Cluster,
  seconds: number,
): Promise<{ bytesPerSecond: number; changesMs: number[] }> {
  const admin = cluster.admin('n1');
  const names = Array.from({ length: GUESTS }, (_, place) => `greedy-${place}`);
  for (const name of names) await admin.call('POST', '/v1/volumes', { name, size: SIZE });
  const guests = names.map((name, place) => ({
    name,
    engine: ['--ioengine=nbd', `--uri=${cluster.uri(name, cluster.names[place % cluster.nodes.length]!)}`],
  }));
  const load = [
    '--rw=write',
    '--bs=1m',
    '--iodepth=8',
    '--fsync=64',
    `--size=${SIZE}`,
    '--time_based',
    `--runtime=${seconds}`,
  ];
  const changesMs: number[] = [];
  const change = async (endMs: number) => {
    for (let beganMs = performance.now(); beganMs < endMs; beganMs = performance.now()) {
      await admin.call('POST', '/v1/volumes', { name: `meanwhile-${changesMs.length}`, size: SIZE });
      changesMs.push(performance.now() - beganMs);
      await sleep(ASK_EVERY_MS);
    }
  };
  const [{ write }] = await Promise.all([
    runFio(new AbortController().signal, guests, load),
    change(performance.now() + seconds * 1000),
  ]);
  return { bytesPerSecond: write.bw_bytes, changesMs };
}
