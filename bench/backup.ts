/**
 * Backups and restores, compared with restic on the same image as a file. Times include the start of each program.
 *
 * The case `incremental` has a 10 GiB volume with 2 GiB of random data, and a plain target. The second backup follows a
 * rewrite of 1 % of the allocated 4 MiB blocks, and the third one of 1 % of the allocated 4 KiB pages, at random. The
 * first and the last backup are then restored on a new cluster and compared byte for byte, and a restore with a damaged
 * chunk must fail.
 *
 * The case `encrypted` has half that data and no holes, which restic would have to read. It measures the first backup
 * and its restore, and then a rewrite of 0.1 % of the 4 KiB pages, with the default chunk size and with 64 KiB.
 *
 * Arguments: `--case incremental|encrypted` and `--target directory|minio` (default: both), `--data M` and `--size M`
 * in MiB (default 2048 and 10240).
 * Needs restic and qemu-img, and `minio` (conda-forge's minio-server) on the PATH.
 */
import assert from 'node:assert/strict';
import { randomBytes, randomInt } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Cluster } from '../chaos/process/cluster.ts';
import { type Minio, startMinio } from '../chaos/process/minio.ts';
import { run as execute } from '../chaos/process/programs.ts';
import type { CreatedBackup } from '../src/api/backups/views.ts';
import { chunkKey } from '../src/backup/chunks/chunks.ts';
import { listCopies } from '../src/backup/chunks/listing.ts';
import { readManifest } from '../src/backup/manifest.ts';
import { withTarget } from '../src/backup/target/target.ts';
import { systemClock } from '../src/daemon/clock.ts';
import type { BenchResult } from './main.ts';
import { resticAt, timed, useServer, writeBoth } from './support/backup/setup.ts';
import { figure, note } from './support/figures.ts';
import { BLOCK_BYTES } from './support/nbd.ts';
import { inDirectory, withCluster } from './support/processes.ts';

const MIB = 1024 ** 2;
const PAGE_BYTES = 4096;
const AT_MOST_TWO_PERCENT = { of: 'ours', limit: 2 } as const;
const AS_FAST = { of: 'ratio', limit: 1 } as const;

interface Setup {
  readonly kind: string;
  readonly directory: string;
  readonly target: string;
  /** restic's repository. */
  readonly repository: string;
  readonly sizeBytes: number;
  readonly dataBytes: number;
}

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      target: { type: 'string', multiple: true, default: ['directory', 'minio'] },
      case: { type: 'string', multiple: true, default: ['incremental', 'encrypted'] },
      data: { type: 'string', default: '2048' },
      size: { type: 'string', default: '10240' },
    },
  });
  const sizes = { sizeBytes: Number(values.size) * MIB, dataBytes: Number(values.data) * MIB };
  process.env['RESTIC_PASSWORD'] = 'benchmark';
  const results: BenchResult[] = [];
  for (const [name, kind] of values.case.flatMap((name) => values.target.map((kind) => [name, kind]))) {
    assert(name === 'incremental' || name === 'encrypted', '--case must be incremental or encrypted');
    assert(kind === 'directory' || kind === 'minio', '--target must be directory or minio');
    await inDirectory(async (directory) => {
      const endings: (() => unknown)[] = [];
      try {
        const places =
          kind === 'minio'
            ? await createBucket(await startMinio(join(directory, 'minio'), (end) => void endings.push(end)))
            : { target: join(directory, 'ours'), repository: join(directory, 'restic') };
        const setup = { kind, directory, ...places, ...sizes };
        if (name === 'encrypted') return await withCluster(directory, (cluster) => encrypt(cluster, setup, results));
        const ids = await withCluster(directory, (cluster) => backUp(cluster, setup, results));
        mkdirSync(join(directory, 'new'));
        await withCluster(join(directory, 'new'), (cluster) => restore(cluster, setup, ids, results));
      } finally {
        for (const end of endings) await end();
      }
    });
  }
  return results;
}

async function createBucket(minio: Minio) {
  useServer(minio);
  await minio.s3.createBucket({ Bucket: 'backups' });
  return { target: 's3://backups/ours', repository: `s3:${minio.endpoint}/backups/restic` };
}

/** Returns the ids of the first and the last backup, whose images are `0.raw` and `1.raw`. */
async function backUp(cluster: Cluster, setup: Setup, results: BenchResult[]): Promise<string[]> {
  const { kind, directory, sizeBytes, dataBytes } = setup;
  const image = join(directory, '1.raw');
  const round = async (offsets: readonly number[], lengthBytes = BLOCK_BYTES) => {
    await writeBoth(cluster, image, offsets, lengthBytes);
    const [ours, backup] = await timed(() => cluster.jsonVia('n1', 'backup', 'create', 'disk', '--to', setup.target));
    const [peer] = await timed(() => resticAt(setup, 'backup', image));
    return { ours, peer, ...(backup as CreatedBackup) };
  };
  await resticAt(setup, 'init');
  await execute('truncate', ['--size', String(sizeBytes), image]);
  await cluster.jsonVia('n1', 'volume', 'create', 'disk', '--size', String(sizeBytes));
  const offsets = Array.from(
    { length: dataBytes / BLOCK_BYTES },
    (_, place) => Math.floor((place * sizeBytes) / dataBytes) * BLOCK_BYTES,
  );
  const first = await round(offsets);
  results.push(figure(`${kind}: first backup`, first.ours, first.peer, 's', null));
  await execute('cp', ['--sparse=always', image, join(directory, '0.raw')]);
  await execute('sync', [join(directory, '0.raw')]);
  const second = await round(offsets.filter((_, place) => place % 100 === 0));
  results.push(
    figure(`${kind}: second backup`, second.ours, second.peer, 's', { of: 'ratio', limit: 0.1 }),
    figure(`${kind}: data read`, (100 * second.readBytes) / dataBytes, null, '%', AT_MOST_TWO_PERCENT),
    figure(`${kind}: data sent`, (100 * second.transferredBytes) / dataBytes, null, '%', AT_MOST_TWO_PERCENT),
  );
  const randomPage = () => offsets[randomInt(offsets.length)]! + randomInt(BLOCK_BYTES / PAGE_BYTES) * PAGE_BYTES;
  const third = await round(Array.from({ length: dataBytes / PAGE_BYTES / 100 }, randomPage), PAGE_BYTES);
  results.push(
    figure(`${kind}: backup of scattered changes`, third.ours, third.peer, 's', null),
    figure(`${kind}: data sent for them`, (100 * third.transferredBytes) / dataBytes, null, '%', null),
  );
  return [first.id, third.id];
}

async function restore(cluster: Cluster, setup: Setup, ids: readonly string[], results: BenchResult[]) {
  const restoreAs = (id: string, name: string) =>
    cluster.jsonVia('n1', 'backup', 'restore', id, name, '--from', setup.target);
  for (const [place, id] of ids.entries()) {
    const [seconds] = await timed(() => restoreAs(id, id));
    const image = join(setup.directory, `${place}.raw`);
    await execute('qemu-img', ['compare', '-f', 'raw', '-F', 'raw', image, cluster.uri(id, 'n1')]);
    results.push(
      figure(
        `${setup.kind}: restore of the ${place === 0 ? 'first' : 'last'} backup, identical`,
        seconds,
        null,
        's',
        null,
      ),
    );
  }
  const damaged = await withTarget(setup.target, { clock: systemClock }, async (target) => {
    const { table } = (await readManifest(target, ids[0]!))!;
    const [key] = (await listCopies(target, table.get(0)!)).map(({ name }) => chunkKey(name));
    await target.write(key!, (await target.read(key!, 2 * MIB))!.fill(0, 1000, 1016));
    return key!;
  });
  await assert.rejects(restoreAs(ids[0]!, 'damaged'), new RegExp(damaged));
  note(`${setup.kind}: a restore with a damaged chunk failed, and named it`);
}

async function encrypt(cluster: Cluster, setup: Setup, results: BenchResult[]): Promise<void> {
  const { directory, target } = setup;
  const [image, keyFile, sizeBytes] = [join(directory, 'disk.raw'), join(directory, 'key'), setup.dataBytes / 2];
  const title = `${setup.kind}, encrypted`;
  const backup = (...args: string[]) =>
    timed(() => cluster.jsonVia('n1', 'backup', ...args, '--key-file', keyFile) as Promise<CreatedBackup>);
  await Promise.all([writeFile(image, ''), writeFile(keyFile, randomBytes(32))]);
  await Promise.all([resticAt(setup, 'init'), backup('init', target)]);
  await cluster.jsonVia('n1', 'volume', 'create', 'disk', '--size', String(sizeBytes));
  const blocks = Array.from({ length: sizeBytes / BLOCK_BYTES }, (_, place) => place * BLOCK_BYTES);
  await writeBoth(cluster, image, blocks, BLOCK_BYTES);

  const [first, { id }] = await backup('create', 'disk', '--to', target);
  const [peerFirst] = await timed(() => resticAt(setup, 'backup', image));
  results.push(figure(`${title}: first backup`, first, peerFirst, 's', AS_FAST));
  const [restored] = await backup('restore', id, 'copy', '--from', target);
  const [peerRestored] = await timed(() => resticAt(setup, 'restore', 'latest', '--target', join(directory, 'copy')));
  const [peerSync] = await timed(() => execute('sync', [join(directory, 'copy', image)]));
  await execute('qemu-img', ['compare', '-f', 'raw', '-F', 'raw', image, cluster.uri('copy', 'n1')]);
  results.push(figure(`${title}: restore, identical`, restored, peerRestored + peerSync, 's', AS_FAST));
  note(`${title}: our restore is durable, so that of restic includes a sync of ${peerSync.toFixed(2)} s`);

  const smallChunks = ['--to', `${target}-64k`, '--chunk-size', '64K'];
  const [smallFirst] = await backup('create', 'disk', ...smallChunks);
  results.push(figure(`${title}: first backup, 64K chunks`, smallFirst, peerFirst, 's', null));
  const pages = sizeBytes / PAGE_BYTES;
  await writeBoth(
    cluster,
    image,
    Array.from({ length: pages / 1000 }, () => randomInt(pages) * PAGE_BYTES),
    PAGE_BYTES,
  );
  const [peer, output] = await timed(() => resticAt(setup, 'backup', '--json', image));
  const peerPercent = (100 * Number(/"data_added":(\d+)/.exec(output)![1])) / sizeBytes;
  for (const [chunks, options] of Object.entries({ '1M': ['--to', target], '64K': smallChunks })) {
    const [seconds, { transferredBytes }] = await backup('create', 'disk', ...options);
    results.push(
      figure(`${title}: scattered changes, ${chunks} chunks`, seconds, peer, 's', null),
      figure(`${title}: data sent, ${chunks} chunks`, (100 * transferredBytes) / sizeBytes, peerPercent, '%', null),
    );
  }
}
