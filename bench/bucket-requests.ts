/**
 * The S3 requests of a schedule and of its standby, for each run and in a month.
 *
 * Each site has one node, and their target is MinIO. The schedule covers volumes of 4 MiB, of which each gets one write
 * of 4 KiB between two runs. Manual runs fill the retention, before automatic ones are counted.
 *
 * Arguments: `--volumes N` (default 10), `--keep N` (default 12), `--runs N` to count (default 3), `--seconds S`
 * between them (default 30), and `--idle S` (default 120). Needs `minio`.
 */
import assert from 'node:assert/strict';
import { randomBytes, randomInt } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { startCluster } from '../chaos/process/cluster.ts';
import type { AtEnd } from '../chaos/process/ending.ts';
import { HttpLink } from '../chaos/process/http-link.ts';
import { awsCredentialsFile, type Minio, startMinio } from '../chaos/process/minio.ts';
import { eventually } from '../chaos/process/wait.ts';
import { AdminClient } from '../src/api/client/client.ts';
import { systemClock } from '../src/daemon/clock.ts';
import type { BenchResult } from './main.ts';
import { figure } from './support/figures.ts';
import { createDirectory, interruptible } from './support/interruptible.ts';
import { withNbd } from './support/nbd.ts';

const VOLUME_BYTES = 4 * 1024 ** 2;
const PAGE_BYTES = 4096;
const MONTH_SECONDS = 30 * 86_400;
const [SCHEDULE, TARGET] = [{ name: 'mirror' }, 's3://backups/site'];
/** The price classes of most services. */
const KINDS = ['PUT', 'LIST', 'GET and HEAD', 'DELETE'] as const;

type Site = Awaited<ReturnType<typeof startSite>>;

export function run(args: readonly string[]): Promise<BenchResult[]> {
  const option = (value: number) => ({ type: 'string', default: String(value) }) as const;
  const options = { volumes: option(10), keep: option(12), runs: option(3), seconds: option(30), idle: option(120) };
  const { values } = parseArgs({ args: [...args], options });
  const [keep, runs, idleSeconds] = [Number(values.keep), Number(values.runs), Number(values.idle)];
  const names = Array.from({ length: Number(values.volumes) }, (_, place) => `disk${place}`);
  return interruptible(async ({ atEnd, signal }) => {
    const minio = await startMinio(createDirectory(atEnd), atEnd, ['backups']);
    const [primary, standby] = await Promise.all([startSite(minio, atEnd), startSite(minio, atEnd)]);
    const { api } = primary;
    const labels = { site: 'mirror' };
    for (const name of names) {
      await api('createVolume', { body: { name, size: VOLUME_BYTES, labels } });
      await write(primary, name, 0, VOLUME_BYTES);
    }
    await api('createSchedule', { body: { ...SCHEDULE, labels, cron: '@yearly', keep, target: TARGET } });
    for (let count = 0; count <= keep; count++) {
      primary.counts.clear();
      await changeAndAwaitRun(primary, names, () => api('runSchedule', SCHEDULE));
    }
    const results = report(primary, 'primary, a run that sweeps', 1);
    await standby.cluster.json('standby', 'follow', '--from', TARGET, '--schedule', SCHEDULE.name);
    await standby.cluster.json('standby', 'sync');

    await api('updateSchedule', { ...SCHEDULE, body: { cron: `*/${values.seconds} * * * * *` } });
    // The first run makes up for the missed ones, at any time.
    for (let count = -2; count < runs; count++) {
      if (count === 0) for (const site of [primary, standby]) site.counts.clear();
      await changeAndAwaitRun(primary, names);
    }
    await api('pauseSchedule', SCHEDULE);
    results.push(...report(primary, 'primary, each other run', 1 / runs));
    results.push(...report(standby, 'standby, each run', 1 / runs));

    await standby.cluster.json('standby', 'sync');
    standby.counts.clear();
    await sleep(idleSeconds * 1000, null, { signal });
    return [...results, ...report(standby, 'idle standby, 30 days', MONTH_SECONDS / idleSeconds)];
  });
}

async function startSite(minio: Minio, atEnd: AtEnd) {
  const link = await HttpLink.start(minio.endpoint, atEnd);
  const counts = new Map<string, number>();
  link.onRequest = (method, path) => {
    const kind = path.includes('list-type') ? 'LIST' : KINDS.find((each) => each.includes(method))!;
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
  };
  const cluster = await startCluster(atEnd, '--nodes', '1');
  const credentials = awsCredentialsFile({ ...minio, endpoint: link.endpoint });
  writeFileSync(join(cluster.directory, 'n1/aws-credentials'), credentials);
  return { cluster, counts, api: new AdminClient(cluster.node('n1').adminSocket, systemClock).request };
}

function write({ cluster }: Site, name: string, offsetBytes: number, lengthBytes: number) {
  return withNbd(cluster.uri(name, 'n1'), (disk) => disk.write(offsetBytes, randomBytes(lengthBytes), { fua: true }));
}

async function changeAndAwaitRun(site: Site, names: readonly string[], start?: () => Promise<unknown>) {
  const lastRun = async () => (await site.api('scheduleInfo', SCHEDULE)).lastRun;
  const before = await lastRun();
  for (const name of names) await write(site, name, randomInt(VOLUME_BYTES / PAGE_BYTES) * PAGE_BYTES, PAGE_BYTES);
  await start?.();
  await eventually('a run has ended', async () => (await sleep(500).then(lastRun))?.startedAt !== before?.startedAt);
  assert((await lastRun())!.ok, 'the run has succeeded');
}

function report({ counts }: Site, name: string, factor: number): BenchResult[] {
  return KINDS.map((kind) => figure(`${name}: ${kind}`, (counts.get(kind) ?? 0) * factor, null, 'requests', null));
}
