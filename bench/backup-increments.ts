/**
 * Many increments of a database's disk: each follows a rewrite of 1 % of its 4 KiB pages, at random.
 *
 * The target is a plain directory. The first and the last backup are then restored in turns, and the last is compared
 * byte for byte. restic backs up the same image as a file before and after each of the last three changes, and restores
 * it.
 *
 * Arguments: `--runs N` (default 60), and `--data M` in MiB (default 1024). Needs restic and qemu-img.
 */
import { randomInt } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Cluster } from '../chaos/process/cluster.ts';
import { run as execute } from '../chaos/process/programs.ts';
import { AdminClient } from '../src/api/client/client.ts';
import { relaxGarbageCollection } from '../src/backup/buffers.ts';
import type { ClusterContext } from '../src/backup/context.ts';
import { createBackup } from '../src/backup/create/create.ts';
import { restoreBackup } from '../src/backup/restore.ts';
import { withTarget } from '../src/backup/target/target.ts';
import { systemClock as clock } from '../src/daemon/clock.ts';
import type { BenchResult } from './main.ts';
import { resticAt, timed, writeBoth } from './support/backup/setup.ts';
import { figure, middlePair, note, type Pair } from './support/figures.ts';
import { BLOCK_BYTES } from './support/nbd.ts';
import { inDirectory, median, withCluster } from './support/processes.ts';

const PAGE_BYTES = 4096;
const PEER_RUNS = 3;
const RESTORES = 3;

export function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = { runs: { type: 'string', default: '60' }, data: { type: 'string', default: '1024' } } as const;
  const { values } = parseArgs({ args: [...args], options });
  process.env['RESTIC_PASSWORD'] = 'benchmark';
  relaxGarbageCollection();
  return inDirectory((directory) =>
    withCluster(directory, (cluster) =>
      measure(cluster, directory, Number(values.runs), Number(values.data) * 1024 ** 2),
    ),
  );
}

async function measure(cluster: Cluster, directory: string, runs: number, sizeBytes: number): Promise<BenchResult[]> {
  const image = join(directory, 'disk.raw');
  const restic = (...args: string[]) => resticAt({ directory, repository: join(directory, 'restic') }, ...args);
  const client = new AdminClient(cluster.nodes[0]!.adminSocket, clock);
  const inTarget = <Result>(work: (context: ClusterContext) => Promise<Result>) =>
    withTarget(join(directory, 'ours'), { clock }, (target) =>
      work({ target, clock, client, signal: new AbortController().signal }),
    );
  const backUp = () => inTarget((context) => createBackup({ volume: 'disk' }, context));
  await Promise.all([
    writeFile(image, ''),
    restic('init'),
    client.request('createVolume', { body: { name: 'disk', size: sizeBytes } }),
  ]);
  await writeBoth(
    cluster,
    image,
    Array.from({ length: sizeBytes / BLOCK_BYTES }, (_, place) => place * BLOCK_BYTES),
    BLOCK_BYTES,
  );
  const ids = [(await backUp()).id];
  const changedBytes = Math.floor(sizeBytes / PAGE_BYTES / 100) * PAGE_BYTES;
  const [sent, seconds, peerSent, peerSeconds] = [[] as number[], [] as number[], [] as number[], [] as number[]];
  for (let left = runs; left > 0; left--) {
    if (left === Math.min(PEER_RUNS, runs)) await restic('backup', image);
    const offsets = new Set<number>();
    while (offsets.size < changedBytes / PAGE_BYTES) offsets.add(randomInt(sizeBytes / PAGE_BYTES) * PAGE_BYTES);
    await writeBoth(cluster, image, [...offsets], PAGE_BYTES);
    const [took, { id, transferredBytes }] = await timed(backUp);
    ids.push(id);
    seconds.push(took);
    sent.push(transferredBytes / changedBytes);
    if (left > PEER_RUNS) continue;
    const [peerTook, output] = await timed(() => restic('backup', '--json', image));
    peerSeconds.push(peerTook);
    peerSent.push(Number(/"data_added":(\d+)/.exec(output)![1]) / changedBytes);
  }
  note(`sent by each run, in multiples of its change: ${sent.map((each) => each.toFixed(1)).join(' ')}`);
  const results = [
    figure('sent, in multiples of the change', mean(sent), mean(peerSent), '×', { of: 'ours', limit: 5 }),
    figure('time of a run, mean', mean(seconds), mean(peerSeconds), 's', null),
    figure('time of a run, median', median(seconds), median(peerSeconds), 's', null),
    figure('sent for an unchanged volume', (await backUp()).transferredBytes / 1024, null, 'KiB', null),
  ];
  // The backup before the rewrite has the most layers.
  const worst = ids[sent.indexOf(Math.max(...sent))]!;
  for (const [name, id] of Object.entries({ last: ids.at(-1)!, 'most layered': worst })) {
    const [bytes, times] = [[] as Pair[], [] as Pair[]];
    for (let turn = 0; turn < RESTORES; turn++) {
      const first = await inTarget((context) => restore(ids[0]!, `first-${id}-${turn}`, context));
      const later = await inTarget((context) => restore(id, `${id}-${turn}`, context));
      bytes.push({ ours: later.readBytes / 1024 ** 2, peer: first.readBytes / 1024 ** 2 });
      times.push({ ours: later.seconds, peer: first.seconds });
    }
    const [read, time] = [middlePair(bytes), middlePair(times)];
    results.push(
      figure(`restore of the ${name} backup and the first: read`, read.ours, read.peer, 'MiB', {
        of: 'ratio',
        limit: 1.6,
      }),
      figure(`restore of the ${name} backup and the first: time`, time.ours, time.peer, 's', { of: 'ratio', limit: 2 }),
    );
  }
  await execute('qemu-img', ['compare', '-f', 'raw', '-F', 'raw', image, cluster.uri(`${ids.at(-1)}-0`, 'n1')]);
  const [peerRestore] = await timed(async () => {
    await restic('restore', 'latest', '--target', join(directory, 'copy'));
    await execute('sync', [join(directory, 'copy', image)]);
  });
  return [...results, figure('restore by restic, with a sync', peerRestore, null, 's', null)];
}

const mean = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0) / values.length;

async function restore(id: string, name: string, context: ClusterContext) {
  let readBytes = 0;
  const read: ClusterContext['target']['read'] = async (...request) => {
    const content = await context.target.read(...request);
    readBytes += content?.length ?? 0;
    return content;
  };
  const [seconds] = await timed(() => restoreBackup({ id, name }, { ...context, target: { ...context.target, read } }));
  return { seconds, readBytes };
}
