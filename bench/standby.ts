/**
 * Two sites of one node each: a primary on Ceph, and a standby on a directory.
 *
 * Their encrypted target is MinIO behind 50 ms of latency. The schedule runs each minute, and covers volumes of 16 MiB,
 * in which 1 % of the pages change between two runs, and PostgreSQL on a group of two. The primary is killed during a
 * run, and the standby is promoted. After further writes there, the primary returns and fails back.
 *
 * Arguments: `--volumes N` (default 50), `--minutes M` (default 5) and `--seconds S` between runs. Needs root, Ceph,
 * nbdfuse, `minio`, and PostgreSQL from `npm run setup:host -- --long`.
 */
import assert from 'node:assert/strict';
import { createHash, randomBytes, randomInt } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { type Cluster, startCluster } from '../chaos/process/cluster.ts';
import { HttpLink } from '../chaos/process/http-link.ts';
import { awsCredentialsFile, type Minio, startMinio } from '../chaos/process/minio.ts';
import { AdminClient } from '../src/api/client/client.ts';
import type { Promotion, StandbyView } from '../src/api/standby.ts';
import { forEachBounded } from '../src/base/index.ts';
import { systemClock } from '../src/daemon/clock.ts';
import type { BenchResult } from './main.ts';
import { DATABASE_VOLUMES, Ledger } from './support/backup/ledger.ts';
import { timed } from './support/backup/setup.ts';
import { startBenchCeph } from './support/ceph.ts';
import { figure, note } from './support/figures.ts';
import { createDirectory, interruptible, type Undoing, withScope } from './support/interruptible.ts';
import { withNbd } from './support/nbd.ts';

const VOLUME_BYTES = 16 * 1024 ** 2;
const PAGE_BYTES = 4096;
const TARGET = 's3://backups/site';

interface Site {
  readonly cluster: Cluster;
  readonly api: AdminClient['request'];
  readonly link: HttpLink;
}

export function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = {
    volumes: { type: 'string', default: '50' },
    minutes: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '60' },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  const names = Array.from({ length: Number(values.volumes) }, (_, place) => `disk${place}`);
  return interruptible(async (undoing) => {
    const directory = createDirectory(undoing.atEnd);
    const minio = await startMinio(join(directory, 'minio'), undoing.atEnd, ['backups']);
    const keyFile = join(directory, 'key');
    writeFileSync(keyFile, randomBytes(32));
    const primary = await startSite(undoing, minio, '--store', 'rados', '--ceph-conf', await startBenchCeph(undoing));
    const standby = await startSite(undoing, minio);
    const createSchedule = ({ cluster }: Site) =>
      cluster.json(
        'schedule',
        'create',
        'mirror',
        ...['--label', 'site=mirror', '--group-by', 'vm', '--keep', '3'],
        ...[
          '--cron',
          values.seconds === '60' ? '* * * * *' : `*/${values.seconds} * * * * *`,
          '--to',
          TARGET,
          '--key-file',
          keyFile,
          '--paused',
        ],
      );
    const follow = ({ cluster }: Site) =>
      cluster.json('standby', 'follow', '--from', TARGET, '--schedule', 'mirror', '--key-file', keyFile);
    await createVolumes(primary, names);
    await createSchedule(primary);
    await follow(standby);
    const { results, ledger } = await loseSite(primary, standby, names, Number(values.minutes), undoing);
    results.push(...(await promote(standby, ledger, names, undoing)));
    await createSchedule(standby);
    return [...results, ...(await failBack(primary, standby, names, follow))];
  });
}

async function startSite({ atEnd }: Undoing, minio: Minio, ...options: string[]): Promise<Site> {
  const link = await HttpLink.start(minio.endpoint, atEnd);
  link.latencyMs = 50;
  const cluster = await startCluster(atEnd, '--nodes', '1', ...options);
  writeFileSync(
    join(cluster.directory, 'n1/aws-credentials'),
    awsCredentialsFile({ ...minio, endpoint: link.endpoint }),
  );
  return { cluster, link, api: new AdminClient(cluster.node('n1').adminSocket, systemClock).request };
}

async function createVolumes({ api, cluster }: Site, names: readonly string[]): Promise<void> {
  for (const [name, size] of Object.entries(DATABASE_VOLUMES))
    await api('createVolume', { body: { name, size, labels: { site: 'mirror', vm: 'db' } } });
  await forEachBounded(names, 4, async (name) => {
    await api('createVolume', { body: { name, size: VOLUME_BYTES, labels: { site: 'mirror' } } });
    await withNbd(cluster.uri(name, 'n1'), (disk) => disk.write(0, randomBytes(VOLUME_BYTES), { fua: true }));
  });
}

function changePages({ cluster }: Site, names: readonly string[]): Promise<void> {
  const pages = VOLUME_BYTES / PAGE_BYTES;
  return forEachBounded(names, 4, (name) =>
    withNbd(cluster.uri(name, 'n1'), async (disk) => {
      const writes = Array.from({ length: Math.ceil(pages / 100) }, () =>
        disk.write(randomInt(pages) * PAGE_BYTES, randomBytes(PAGE_BYTES)),
      );
      await Promise.all(writes).then(() => disk.flush());
    }),
  );
}

function loseSite(primary: Site, standby: Site, names: readonly string[], minutes: number, { signal }: Undoing) {
  return withScope(signal, async (scope) => {
    const ledger = await Ledger.create(primary.cluster, scope);
    await primary.api('resumeSchedule', { name: 'mirror' });
    const startedMs = Date.now();
    const lags: number[] = [];
    const runs = new Set<string>();
    // The lag counts from the first increment, because the first run copies all data.
    for (let untilMs = Infinity, changedMs = 0; Date.now() < untilMs; await sleep(1000, null, { signal })) {
      const { appliedRun, lagSeconds } = await standby.api('standbyStatus');
      if (appliedRun !== null && runs.size === 0)
        note(`the first copy took ${Math.round((Date.now() - startedMs) / 1000)} s`);
      if (appliedRun !== null && runs.add(appliedRun).size > 1) lags.push(lagSeconds!);
      if (lags.length === 1) untilMs = Date.now() + minutes * 60_000;
      if (Date.now() - changedMs < 60_000) continue;
      changedMs = Date.now();
      await changePages(primary, names);
    }
    const progress = async () =>
      (await primary.api('listJobs')).jobs.find(({ kind, state }) => kind === 'schedule' && state === 'running')
        ?.progress;
    while ((await progress())?.phase !== 'backing up') await sleep(50, null, { signal });
    await sleep(300);
    await primary.cluster.killAll();
    await ledger.stop();
    note(
      `the standby applied ${runs.size} runs, and PostgreSQL committed ${ledger.committedMs.length} numbered transactions`,
    );
    return { results: [figure('longest lag', Math.max(...lags), null, 's', { of: 'ours', limit: 180 })], ledger };
  });
}

async function promote(
  standby: Site,
  lost: Ledger,
  names: readonly string[],
  { signal }: Undoing,
): Promise<BenchResult[]> {
  const [seconds, promotion] = await timed(() => standby.cluster.json<Promotion>('standby', 'promote', '--yes'));
  assert.equal(promotion.volumes.length, names.length + 2);
  const { appliedRunAt } = await standby.api('standbyStatus');
  const expected = lost.committedMs.filter((atMs) => atMs < Date.parse(appliedRunAt!)).length;
  await withScope(signal, async (scope) => {
    const ledger = await Ledger.open(standby.cluster, scope);
    const count = await ledger.check();
    assert(count >= expected, `${count} transactions are there, but ${expected} preceded the applied run`);
    note(`pg_amcheck passes, with ${count} transactions, of which ${expected} preceded the applied run`);
    await changePages(standby, names);
    await ledger.stop();
  });
  return [figure('promotion, with the backups that were still due', seconds, null, 's', { of: 'ours', limit: 30 })];
}

async function failBack(
  primary: Site,
  standby: Site,
  names: readonly string[],
  follow: (site: Site) => Promise<unknown>,
) {
  const movedBytes = () => standby.link.counts.sentBytes + primary.link.counts.receivedBytes;
  const before = movedBytes();
  await standby.api('resumeSchedule', { name: 'mirror' });
  // An automatic run may be first.
  while ((await standby.api('scheduleInfo', { name: 'mirror' })).lastRun === null) {
    await standby.cluster.cli(['schedule', 'run', 'mirror']);
  }
  await standby.api('pauseSchedule', { name: 'mirror' });
  await primary.cluster.up();
  await follow(primary);
  const [seconds, { volumes }] = await timed(() => primary.cluster.json<StandbyView>('standby', 'sync'));
  await primary.cluster.json('standby', 'promote', '--yes');
  const moved = movedBytes() - before;
  let dataBytes = 0;
  assert.equal(volumes.length, names.length + 2);
  for (const { name } of volumes) {
    const [here, there] = await Promise.all([primary, standby].map((site) => contentOf(site, name)));
    assert.deepEqual(here, there);
    dataBytes += here!.dataBytes;
  }
  note(`after the failback, all ${Math.round(dataBytes / 1024 ** 2)} MiB of data are identical`);
  return [
    figure('failback: sent and fetched, of the data', (100 * moved) / dataBytes, null, '%', { of: 'ours', limit: 10 }),
    figure('failback: time to apply the differences', seconds, null, 's', null),
  ];
}

function contentOf({ cluster }: Site, name: string) {
  return withNbd(cluster.uri(name, 'n1'), async (disk) => {
    const hash = createHash('sha1');
    const zeros = Buffer.alloc(1024 ** 2);
    let dataBytes = 0;
    for (let offset = 0; offset < disk.sizeBytes; offset += zeros.length) {
      const data = await disk.read(offset, zeros.length);
      hash.update(data);
      if (!zeros.equals(data)) dataBytes += data.length;
    }
    return { hash: hash.digest('hex'), dataBytes };
  });
}
