/**
 * Whether the cost of a frequent schedule grows with the number of its runs.
 *
 * One node backs up a group of two volumes and a single one to MinIO, each of 16 MiB, and keeps 12 runs. The runs are
 * automatic and follow each other at once. Four random pages of each volume change in each. The last tenth of the runs
 * is compared with the second tenth. CPU time is that of the node with its workers.
 *
 * Arguments: `--runs N` (default 500). Needs `minio` (conda-forge's minio-server) on the PATH.
 */
import assert from 'node:assert/strict';
import { randomBytes, randomInt } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { type Cluster, startCluster } from '../chaos/process/cluster.ts';
import { HttpLink } from '../chaos/process/http-link.ts';
import { awsCredentialsFile, startMinio } from '../chaos/process/minio.ts';
import { AdminClient } from '../src/api/client/client.ts';
import { systemClock } from '../src/daemon/clock.ts';
import { groupMembers } from '../src/daemon/processes.ts';
import type { BenchResult } from './main.ts';
import { cpuSeconds, exitedChildrenCpuSeconds } from './support/cpu.ts';
import { figure, note } from './support/figures.ts';
import { createDirectory, interruptible } from './support/interruptible.ts';
import { peakUnlessEnded, pssMib } from './support/memory.ts';
import { withNbd } from './support/nbd.ts';
import { median } from './support/processes.ts';

const VOLUME_BYTES = 16 * 1024 ** 2;
const PAGE_BYTES = 4096;
const VOLUMES = { data: { vm: 'db' }, log: { vm: 'db' }, web: {} };
const LIMIT = { of: 'ratio', limit: 1.2 } as const;

/** The state at the end of a run. The first three fields are totals. */
interface Sample {
  readonly requests: number;
  readonly cpuSeconds: number;
  readonly runSeconds: number;
  readonly nodeMib: number;
  readonly workerMib: number;
}

export function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({ args: [...args], options: { runs: { type: 'string', default: '500' } } });
  const runs = Number(values.runs);
  return interruptible(async ({ atEnd, signal }) => {
    const minio = await startMinio(join(createDirectory(atEnd), 'minio'), atEnd, ['backups']);
    const link = await HttpLink.start(minio.endpoint, atEnd);
    const cluster = await startCluster(atEnd, '--nodes', '1');
    const credentials = awsCredentialsFile({ ...minio, endpoint: link.endpoint });
    writeFileSync(join(cluster.directory, 'n1/aws-credentials'), credentials);
    return compare(await measure(cluster, link, runs, signal), Math.ceil(runs / 10));
  });
}

async function measure(cluster: Cluster, link: HttpLink, runs: number, signal: AbortSignal): Promise<Sample[]> {
  const api = new AdminClient(cluster.node('n1').adminSocket, systemClock).request;
  const labels = { site: 'mirror' };
  for (const [name, group] of Object.entries(VOLUMES)) {
    await api('createVolume', { body: { name, size: VOLUME_BYTES, labels: { ...labels, ...group } } });
    await withNbd(cluster.uri(name, 'n1'), (disk) => disk.write(0, randomBytes(VOLUME_BYTES), { fua: true }));
  }
  // The process of the object index starts later than the others.
  const processes = () => Object.groupBy(groupMembers(cluster.daemon('n1')), kindOf);
  const total = (read: (pid: number) => number) => processes().daemon!.reduce((sum, pid) => sum + read(pid), 0);
  const settings = { cron: '* * * * * *', keep: 12, groupBy: 'vm', target: 's3://backups' };
  await api('createSchedule', { body: { name: 'mirror', labels, ...settings } });
  const samples: Sample[] = [];
  const startedMs = performance.now();
  for (let previous: string | undefined, workerMib = 0; samples.length < runs; await sleep(100, null, { signal })) {
    const { worker: workers = [] } = processes();
    workerMib = Math.max(workerMib, ...workers.map(peakUnlessEnded));
    const [{ lastRun } = { lastRun: null }] = await api('listSchedules');
    if (lastRun === null || lastRun.startedAt === previous) continue;
    assert.deepEqual(lastRun.failures, []);
    previous = lastRun.startedAt;
    samples.push({
      requests: link.counts.requests,
      cpuSeconds: total((pid) => cpuSeconds(pid) + exitedChildrenCpuSeconds(pid)),
      runSeconds: (performance.now() - startedMs) / 1000,
      nodeMib: total(pssMib),
      workerMib,
    });
    workerMib = 0;
    if (samples.length % 50 === 0) note(`after run ${samples.length}: ${JSON.stringify(samples.at(-1))}`);
    await Promise.all(Object.keys(VOLUMES).map((name) => changePages(cluster, name)));
  }
  return samples;
}

function kindOf(pid: number): 'daemon' | 'worker' | 'other' {
  try {
    const command = readFileSync(`/proc/${pid}/cmdline`, 'latin1');
    if (command.includes('backup-worker')) return 'worker';
    return /node\/(data|index)\/main|node\.toml/.test(command) ? 'daemon' : 'other';
  } catch {
    // The process has ended.
    return 'other';
  }
}

function changePages(cluster: Cluster, name: string): Promise<void> {
  return withNbd(cluster.uri(name, 'n1'), async (disk) => {
    for (let page = 0; page < 4; page++)
      await disk.write(randomInt(VOLUME_BYTES / PAGE_BYTES) * PAGE_BYTES, randomBytes(PAGE_BYTES));
    await disk.flush();
  });
}

function compare(samples: readonly Sample[], tenth: number): BenchResult[] {
  // Each window starts with the sample before its first run.
  const windows = [samples.slice(-tenth - 1), samples.slice(tenth - 1, 2 * tenth)];
  const perRun = (field: keyof Sample) => windows.map((some) => (some.at(-1)![field] - some[0]![field]) / tenth);
  const middle = (field: keyof Sample) => windows.map((some) => median(some.slice(1).map((each) => each[field])));
  const rows: [name: string, values: number[], unit: string][] = [
    ['requests of a run', perRun('requests'), ''],
    ['wall time of a run', perRun('runSeconds'), 's'],
    ['CPU time of a run', perRun('cpuSeconds'), 's'],
    ['memory of the node', middle('nodeMib'), 'MiB'],
    ['peak memory of a worker', middle('workerMib'), 'MiB'],
  ];
  return rows.map(([name, [late, early], unit]) => figure(name, late!, early!, unit, LIMIT));
}
