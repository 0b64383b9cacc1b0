/**
 * The accuracy of I/O limits.
 *
 * Two fio jobs use one volume through two nodes. The volume migrates twice during each run: from the node of one job to
 * that of the other, and then to the third node. Each figure is the sum of both jobs, and is compared with the limit. A
 * run without a limit shows that the limit, and not the machine, sets the rate.
 *
 * Arguments: `--seconds N` for each case (default 10), and `--tcp` to connect over TCP instead of Unix sockets.
 */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { type Cluster, startCluster } from '../chaos/process/cluster.ts';
import { sleep } from '../chaos/process/wait.ts';
import { loadConfig } from '../src/daemon/config.ts';
import type { BenchResult } from './main.ts';
import { figure } from './support/figures.ts';
import { runFio } from './support/fio.ts';
import { interruptible } from './support/interruptible.ts';

const MIB = 1 << 20;
const VOLUME = 'limited';
const CLIENT_NODES = ['n1', 'n2'];
const FIRST_TCP_PORT = 19970;
const CASES = [
  { name: 'no limit', iops: 0, bandwidth: 0, size: '4k', depth: 16 },
  { name: '200 IOPS', iops: 200, bandwidth: 0, size: '4k', depth: 1 },
  { name: '5000 IOPS', iops: 5000, bandwidth: 0, size: '4k', depth: 16 },
  { name: '50 MiB/s', iops: 0, bandwidth: 50 * MIB, size: '64k', depth: 16 },
  { name: '10 MiB/s', iops: 0, bandwidth: 10 * MIB, size: '2m', depth: 4 },
];

export function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({
    args: [...args],
    options: { seconds: { type: 'string', default: '10' }, tcp: { type: 'boolean' } },
  });
  const seconds = Number(values.seconds);
  return interruptible(async ({ atEnd, signal }) => {
    const cluster = await startCluster(atEnd);
    await cluster.createVolume(VOLUME, '64M');
    const uris = values.tcp ? await listenOnTcp(cluster) : CLIENT_NODES.map((name) => cluster.uri(VOLUME, name));
    const targets = CLIENT_NODES.map((name, at) => ({ name, engine: ['--ioengine=nbd', `--uri=${uris[at]}`] }));
    const results: BenchResult[] = [];
    for (const { name, iops, bandwidth, size, depth } of CASES) {
      await cluster.migrate(VOLUME, 'n1');
      await cluster.admin('n1').request('limitVolume', { name: VOLUME, body: { iops, bandwidth } });
      const load = ['--rw=randrw', `--bs=${size}`, `--iodepth=${depth}`, '--time_based', `--runtime=${seconds}`];
      const [{ read, write }] = await Promise.all([runFio(signal, targets, load), migrateTwice(cluster, seconds)]);
      const title = `${name}, ${size} at depth ${depth}`;
      results.push(
        bandwidth > 0
          ? figure(title, (read.bw_bytes + write.bw_bytes) / MIB, bandwidth / MIB, 'MiB/s', null)
          : figure(title, read.iops + write.iops, iops || null, 'IOPS', null),
      );
    }
    const deviation = Math.max(...results.map(({ ratio }) => Math.abs((ratio ?? 1) - 1)));
    return [
      ...results,
      figure('largest deviation from a limit', 100 * deviation, null, '%', { of: 'ours', limit: 10 }),
    ];
  });
}

/** Returns the volume's URI at each client node. */
async function listenOnTcp(cluster: Cluster): Promise<string[]> {
  await cluster.down();
  const uris = CLIENT_NODES.map((name, at) => {
    const file = join(cluster.directory, name, 'node.toml');
    const address = `${loadConfig(file).objects!.host}:${FIRST_TCP_PORT + at}`;
    appendFileSync(file, `\n[nbd]\nlisten = "${address}"\ninsecure = true\n`);
    return `nbd://${address}/${VOLUME}`;
  });
  await cluster.up();
  return uris;
}

async function migrateTwice(cluster: Cluster, seconds: number): Promise<void> {
  await sleep((seconds * 1000) / 3);
  await cluster.migrate(VOLUME, (await cluster.owner(VOLUME)) === 'n1' ? 'n2' : 'n1');
  await sleep((seconds * 1000) / 3);
  await cluster.migrate(VOLUME, 'n3');
}
