/** The disk cache with real daemons on Ceph, and the commands of docs/guides/disk-cache.md. */
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { mountStallingDisk, STALLING_DISK_TOOLS } from '../../../chaos/process/stalling-disk.ts';
import { Prng } from '../../../src/base/index.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { pipeline, temporaryDirectory } from '../support/clients.ts';
import { type Cluster, newCluster, upArguments } from '../support/cluster.ts';
import { configOf } from '../support/health/fault.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const GUIDE = 'docs/guides/disk-cache.md';
const CHUNK = 4096;
const CHUNKS = 64;

async function startCached(directory: string, nodes: number): Promise<Cluster> {
  const cluster = await newCluster();
  await cluster.up(...(await upArguments({ nodes })), '--disk-cache', directory, '--disk-cache-size', '32M');
  return cluster;
}

async function counter(cluster: Cluster, node: string, name: string): Promise<number> {
  return Number(new RegExp(`^archipelago_disk_cache_${name} (.*)`, 'm').exec(await cluster.admin(node).metrics())![1]);
}

async function withClient(uri: string, work: (client: NbdClient, at: number) => Promise<unknown>, step = CHUNK) {
  const client = await NbdClient.connect(uri);
  // Backwards, so that it is no scan.
  for (let at = CHUNKS * CHUNK - step; at >= 0; at -= step) await work(client, at);
  await client.close();
}

async function write(cluster: Cluster, volume: string, node: string, seed: number): Promise<Buffer> {
  const random = new Prng(seed);
  const content = Buffer.from(Uint32Array.from({ length: (CHUNKS * CHUNK) / 4 }, () => random.next32()).buffer);
  await withClient(cluster.uri(volume, node), (client, at) => client.write(at, content.subarray(at, at + CHUNK)));
  return content;
}

/** Compares the volume, and returns the number of hits. */
async function verify(cluster: Cluster, volume: string, node: string, content: Buffer, size = CHUNK): Promise<number> {
  const before = await counter(cluster, node, 'hits_total');
  const compare = async (client: NbdClient, at: number) =>
    expect(content.subarray(at, at + size).equals(await client.read(at, size)), `${volume} at ${at}`).toBe(true);
  await withClient(cluster.uri(volume, node), compare, size);
  return (await counter(cluster, node, 'hits_total')) - before;
}

const filesOf = (directory: string, suffix = '') => readdirSync(directory).filter((name) => name.endsWith(suffix));

async function restartAsOwner(cluster: Cluster, volume: string, whileStopped?: () => unknown): Promise<void> {
  await cluster.kill('n1');
  await whileStopped?.();
  await cluster.start('n1');
  await cluster.ready();
  await cluster.migrate(volume, 'n1');
}

const expectFinding = (cluster: Cluster, cause: string) =>
  eventually(`health reports '${cause}'`, async () => {
    const { findings } = await cluster.admin('n1').request('health');
    return findings.some(({ code, message }) => code === 'disk-cache-failing' && message.includes(cause));
  });

requireTools([...CEPH_TOOLS, ...STALLING_DISK_TOOLS])('the disk cache', () => {
  // On a busy machine, a read may miss its deadline, so the test expects some hits and not all.
  it('serves guests across snapshots and restarts, and follows migrations and repairs', async () => {
    const directory = temporaryDirectory();
    const own = join(directory, 'n1');
    const cluster = await startCached(directory, 3);
    expect(readdirSync(directory)).toEqual(['n1', 'n2', 'n3']);
    await cluster.createVolume('disk', '4M', 'n1');
    const first = await write(cluster, 'disk', 'n1', 1);
    expect(await verify(cluster, 'disk', 'n1', first)).toBeGreaterThan(0);

    await cluster.migrate('disk', 'n2');
    const second = await write(cluster, 'disk', 'n2', 2);
    await cluster.migrate('disk', 'n1');
    expect(await verify(cluster, 'disk', 'n1', second)).toBe(0);

    await cluster.json('volume', 'snapshot', 'disk', 'image');
    await eventually('the index is saved', () => filesOf(own, '.index').length > 0);
    expect(await verify(cluster, 'disk', 'n1', second)).toBeGreaterThan(0);
    await cluster.terminate('n1');
    await cluster.start('n1');
    await cluster.ready();
    await restartAsOwner(cluster, 'disk');
    await eventually('the index is loaded', async () => (await counter(cluster, 'n1', 'used_bytes')) > 0);
    expect(await verify(cluster, 'disk', 'n1', second)).toBeGreaterThan(0);

    await eventually('n1 has probed its new data process', async () => {
      const { nodes } = await cluster.admin('n1').request('clusterStatus');
      return nodes.find(({ name }) => name === 'n1')?.probes?.diskCache !== undefined;
    });
    const [watch, drop] = blocksOf(GUIDE, 'sh');
    const { stdout } = await pipeline(cluster, `set -e; ${watch}`);
    expect(stdout).toMatch(new RegExp(`^n1 +ok +\\S+ +32M .* ${own}$`, 'm'));
    expect(stdout).toMatch(/^NODE .* HITS +CACHED$/m);

    // The operator replaces the block while n1 is down.
    const { confFile, blocksPool } = await sharedCeph();
    const namespace = /namespace = "(.+)"/.exec(readFileSync(configOf(cluster, 'n1'), 'utf8'))![1]!;
    const rados = (...args: string[]) => run('rados', ['--conf', confFile, '-p', blocksPool, '-N', namespace, ...args]);
    const [block] = (await rados('ls')).match(/^block\..+/gm)!;
    const replace = async (content: Buffer) => {
      writeFileSync(join(directory, 'block'), content);
      await rados('put', block, join(directory, 'block'));
    };
    await restartAsOwner(cluster, 'disk', async () => {
      await replace(first);
      await eventually('a quorum remains', () => cluster.leaderOf(['n2', 'n3']));
      await cluster.jsonVia('n2', 'scrub', 'accept', block);
    });
    expect(await verify(cluster, 'disk', 'n1', first)).toBe(0);
    await replace(second);
    await cluster.json('scrub', 'accept', block);
    await eventually('n1 has evicted the block', () =>
      verify(cluster, 'disk', 'n1', second).then(
        () => true,
        () => false,
      ),
    );

    await replace(first);
    expect((await pipeline(cluster, drop!)).stdout).toBe('Dropped the caches of all nodes.\n');
    await eventually('the files are deleted', () =>
      ['n1', 'n2'].every((node) => filesOf(join(directory, node)).length === 0),
    );
    expect(await verify(cluster, 'disk', 'n1', first)).toBe(0);

    const { token } = await cluster.json<{ token: string }>('cluster', 'invite');
    await cluster.json('cluster', 'join', token, '--name', 'n4', '--data', cluster.directory);
    expect(loadConfig(configOf(cluster, 'n4')).store).not.toHaveProperty('diskCache');
  });

  longOnly(it)('loses no read or write to a faulty disk, which is a health finding', async () => {
    const disk = await mountStallingDisk(atTestEnd, temporaryDirectory(), 128 << 20);
    const own = join(disk.directory, 'n1');
    const cluster = await startCached(disk.directory, 1);
    await cluster.createVolume('disk', '4M');
    const fill = async (seed: number) => {
      await cluster.json('cache', 'drop');
      const before = await counter(cluster, 'n1', 'written_bytes_total');
      const content = await write(cluster, 'disk', 'n1', seed);
      await eventually('the chunks are on the disk', async () => {
        await verify(cluster, 'disk', 'n1', content);
        return (await counter(cluster, 'n1', 'written_bytes_total')) >= before + content.length;
      });
      return content;
    };

    const first = await fill(1);
    await disk.whileStalled(async () => {
      // The copies of hot chunks in memory serve only requests for a single chunk.
      expect(await verify(cluster, 'disk', 'n1', first, 2 * CHUNK)).toBe(0);
      await verify(cluster, 'disk', 'n1', await write(cluster, 'disk', 'n1', 2));
      await cluster.json('volume', 'snapshot', 'disk', 'stalled');
      await expectFinding(cluster, 'does not respond');
      const { status, stdout } = await cluster.cli(['cache', 'drop']);
      expect([status, stdout]).toEqual([1, expect.stringContaining('undeleted')]);
    });

    const second = await fill(3);
    for (const name of filesOf(own)) writeFileSync(join(own, name), Buffer.alloc(statSync(join(own, name)).size, 1));
    await eventually('the damage is read', async () => {
      await verify(cluster, 'disk', 'n1', second);
      return (await counter(cluster, 'n1', 'used_bytes')) === 0;
    });
    await expectFinding(cluster, 'checksum');

    const third = await fill(4);
    rmSync(own, { recursive: true });
    await expectFinding(cluster, 'ENOENT');
    await verify(cluster, 'disk', 'n1', third);

    await run('sh', ['-c', 'cat /dev/zero >"$0" || true', join(disk.directory, 'other')]);
    await run('truncate', ['--size=-1M', join(disk.directory, 'other')]);
    await cluster.json('cache', 'drop');
    await eventually('the cache finds no space', async () => {
      await verify(cluster, 'disk', 'n1', third);
      return (await cluster.cli(['cache', 'status'])).stdout.includes('is full');
    });
  });
});
