/**
 * A backup schedule over many small volumes, and the night that follows from it for a large cloud.
 *
 * Three nodes back up to MinIO behind a link with 50 ms of latency. Each volume has two chunks of 64 KiB. The second
 * run follows a change to every volume, verifies its share, and prunes the first. A second schedule and synthetic
 * manifests provide the costs of each chunk. The night adds all terms, although the nodes work in parallel.
 *
 * Arguments: `--volumes N` (default 2700), `--parallel N` for the schedule (default 48), and `--data M`, the MiB for
 * the throughput (default 768). Needs `minio` (conda-forge's minio-server) on the PATH.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Cluster } from '../chaos/process/cluster.ts';
import { HttpLink } from '../chaos/process/http-link.ts';
import { startMinio } from '../chaos/process/minio.ts';
import { sleep } from '../chaos/process/wait.ts';
import { AdminClient } from '../src/api/client/client.ts';
import { forEachBounded } from '../src/base/index.ts';
import { systemClock } from '../src/daemon/clock.ts';
import { groupMembers } from '../src/daemon/processes.ts';
import type { BenchResult } from './main.ts';
import { useServer } from './support/backup/setup.ts';
import { measureChunks, measureIndex, measureMetadata } from './support/backup/unit-costs.ts';
import { figure, note } from './support/figures.ts';
import { peakUnlessEnded } from './support/memory.ts';
import { withNbd } from './support/nbd.ts';
import { inDirectory, withCluster } from './support/processes.ts';

const MIB = 1024 ** 2;
const SMALL_BYTES = 64 * 1024;
const NODES = 3;
const LARGE_VOLUMES = 12;
/** With `--keep 14`, a run sees 15 backups of each volume. A daily run verifies 1/29 of the chunks. */
const CLOUD = { volumes: 2700, chunks: 1e7, changed: 0.02, backups: 15, share: 1 / 29 };

interface Site {
  readonly cluster: Cluster;
  readonly link: HttpLink;
  readonly api: AdminClient['request'];
  readonly results: BenchResult[];
}

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const text = (value: string) => ({ type: 'string', default: value }) as const;
  const options = { volumes: text('2700'), parallel: text('48'), data: text('768') };
  const { values } = parseArgs({ args: [...args], options });
  const results: BenchResult[] = [];
  await inDirectory(async (directory) => {
    const endings: (() => unknown)[] = [];
    const atEnd = (end: () => unknown) => void endings.unshift(end);
    try {
      const minio = await startMinio(join(directory, 'minio'), atEnd, ['small', 'large']);
      const link = await HttpLink.start(minio.endpoint, atEnd);
      link.latencyMs = 50;
      useServer({ ...minio, endpoint: link.endpoint });
      const runs = await withCluster(directory, async (cluster) => {
        const site = {
          cluster,
          link,
          results,
          api: new AdminClient(cluster.nodes[0]!.adminSocket, systemClock).request,
        };
        const upload = await backUpLarge(site, Math.ceil(Number(values.data) / LARGE_VOLUMES));
        return { upload, volume: await backUpSmall(site, Number(values.volumes), Number(values.parallel)) };
      });
      await calculateNight(runs, results);
    } finally {
      for (const end of endings) await end();
    }
  });
  return results;
}

/** Returns the seconds for each volume of an incremental run. */
async function backUpSmall(site: Site, count: number, parallel: number): Promise<number> {
  await createSchedule(site, 'small', count, 2 * SMALL_BYTES, { parallel, chunkBytes: SMALL_BYTES });
  await fill(site, 'small', count, 2 * SMALL_BYTES);
  await measureRun(site, 'small', `first run of ${count} volumes`);
  await fill(site, 'small', count, SMALL_BYTES);
  const { seconds, lastRun } = await measureRun(site, 'small', 'incremental run');
  assert.deepEqual([lastRun.succeeded, lastRun.pruned], [count, count]);
  note(`  it pruned ${lastRun.pruned} backups, and verified ${lastRun.verification!.chunks} chunks`);
  return seconds / count;
}

/** Returns the seconds for each chunk of 1 MiB. */
async function backUpLarge(site: Site, volumeMib: number): Promise<number> {
  const chunks = LARGE_VOLUMES * volumeMib;
  await createSchedule(site, 'large', LARGE_VOLUMES, volumeMib * MIB, { verifyDays: 0 });
  await fill(site, 'large', LARGE_VOLUMES, volumeMib * MIB);
  return (await measureRun(site, 'large', `run with ${chunks} MiB`)).phases.get('backing up')! / chunks;
}

async function createSchedule({ api }: Site, name: string, count: number, size: number, settings: object) {
  const labels = { schedule: name };
  await forEachBounded(Array(count).keys(), 32, (place) =>
    api('createVolume', { body: { name: name + place, size, labels } }),
  );
  // Daily, and not due during the benchmark.
  const cron = `0 ${(new Date(systemClock.wallMs()).getUTCHours() + 23) % 24} * * *`;
  await api('createSchedule', { body: { name, labels, cron, keep: 1, target: `s3://${name}`, ...settings } });
}

function fill({ cluster }: Site, name: string, count: number, bytes: number): Promise<void> {
  return forEachBounded(Array(count).keys(), 24, (place) =>
    withNbd(cluster.uri(name + place, cluster.names[place % NODES]!), async (disk) => {
      for (let offset = 0; offset < bytes; offset += MIB) await disk.write(offset, randomBytes(Math.min(bytes, MIB)));
      await disk.flush();
    }),
  );
}

async function measureRun({ cluster, link, api, results }: Site, name: string, title: string) {
  const [requests, phases] = [new Map<string, number>(), new Map<string, number>()];
  const add = (sums: Map<string, number>, key: string, value: number) => sums.set(key, (sums.get(key) ?? 0) + value);
  link.onRequest = (method, path) => add(requests, path.includes('list-type') ? 'LIST' : method, 1);
  const pids = () => cluster.nodes.flatMap((node) => groupMembers(cluster.daemon(node.name)));
  const daemons = pids();
  let workers: number[] = [];
  let workerMib = 0;
  const startedMs = performance.now();
  let view = await api('runSchedule', { name });
  let id: string | undefined;
  for (let sampledMs = startedMs; view.runningSince !== null; view = await api('scheduleInfo', { name })) {
    await sleep(200);
    id ??= (await api('listJobs')).jobs.find(({ kind, state }) => kind === 'schedule' && state === 'running')?.id;
    const phase = id && (await api('jobInfo', { id })).progress?.phase;
    add(phases, phase ?? 'listing', (performance.now() - sampledMs) / 1000);
    sampledMs = performance.now();
    if (workers.length < NODES) workers = pids().filter((pid) => !daemons.includes(pid));
    workerMib = Math.max(workerMib, ...workers.map(peakUnlessEnded));
  }
  const seconds = (performance.now() - startedMs) / 1000;
  assert.deepEqual(view.lastRun!.failures, []);
  const list = (sums: Map<string, number>) =>
    note(`  ${Array.from(sums, ([key, sum]) => `${key} ${Math.round(sum)}`).join(', ')}`);
  results.push(figure(`${title}: duration`, seconds, null, 's', null));
  list(phases);
  results.push(
    figure(
      `${title}: requests`,
      [...requests.values()].reduce((sum, each) => sum + each),
      null,
      '',
      null,
    ),
  );
  list(requests);
  results.push(
    figure(`${title}: peak RSS of a worker`, workerMib, null, 'MiB', null),
    figure(`${title}: peak RSS of a daemon`, Math.max(...daemons.map(peakUnlessEnded)), null, 'MiB', null),
  );
  return { seconds, phases, lastRun: view.lastRun! };
}

async function calculateNight(runs: { upload: number; volume: number }, results: BenchResult[]): Promise<void> {
  const { volumes, chunks, changed, backups, share } = CLOUD;
  const data = await measureChunks('s3://large');
  const metadata = await measureMetadata('s3://small', Math.ceil(chunks / volumes));
  const index = measureIndex();
  // The older backups keep the chunks that have changed since.
  const stored = chunks * (1 + (backups - 1) * changed);
  const terms: [name: string, count: number, seconds: number][] = [
    ['volumes', volumes, runs.volume],
    ['manifest headers', volumes * backups, metadata.header],
    // Each worker lists the chunks, as do the verification and the prune.
    ['listed chunks', (NODES + 2) * stored, metadata.listing + index.insertion],
    // A backup reads one manifest and writes two. The verification and the prune read all.
    ['manifest entries', (3 + 2 * backups) * chunks, metadata.entry + index.lookup],
    ['changed chunks', changed * chunks, runs.upload],
    ['verified chunks', share * stored, data.verification],
    ['deleted chunks', changed * chunks, data.deletion],
  ];
  note(`\nOne night of ${volumes} volumes and ${chunks} chunks, ${100 * changed} % changed, --keep ${backups - 1}:`);
  for (const [name, count, seconds] of terms) {
    results.push(figure(`night: ${name}`, (count * seconds) / 60, null, 'min', null));
    note(`  ${Math.round(count)} × ${(1000 * seconds).toPrecision(3)} ms`);
  }
  const hours = terms.reduce((sum, [, count, seconds]) => sum + count * seconds, 0) / 3600;
  results.push(
    figure('night: total', hours, null, 'h', { of: 'ours', limit: 6 }),
    figure('night: memory of one chunk index', (stored * index.bytes) / MIB, null, 'MiB', null),
  );
}
