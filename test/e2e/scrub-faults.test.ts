/** The scrub on three nodes and both stores: restarts, an unreachable store, and repairs with real clients. */
import { randomBytes } from 'node:crypto';
import { appendFileSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { SweptRados } from '../../chaos/damage/rados-store.ts';
import { type Cluster, prepareCluster } from '../../chaos/process/cluster.ts';
import { type FileService, requestObject, serveObjects, USER } from '../../chaos/process/file-service.ts';
import { LAUNCHER, run } from '../../chaos/process/programs.ts';
import type { ScrubView } from '../../src/api/admin.ts';
import { nodePaths } from '../../src/node/local/layout.ts';
import { requireTools } from '../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from './support/ceph.ts';
import { qemuIo, temporaryDirectory } from './support/clients.ts';
import { startCluster } from './support/cluster.ts';
import { daemonTest } from './support/daemon-test.ts';
import { atTestEnd } from './support/processes.ts';
import { type DamageBlock, damageFiles, flipBit, scrub } from './support/scrub.ts';
import { eventually } from './support/wait.ts';

const MIB = 1 << 20;

async function request(service: FileService, method: string, name: string, body?: Buffer, node = 0) {
  return requestObject(service, node, `box/${name}`, { method, ...(body && { body }), timeoutMs: 60_000 });
}

const statusAt = (cluster: Cluster, node: string) => cluster.jsonVia<ScrubView>(node, 'scrub', 'status');

/** Restarts the cluster with more lines in each node.toml. */
async function configure(cluster: Cluster, lines: string): Promise<void> {
  for (const node of cluster.names) appendFileSync(nodePaths(cluster.directory, node).config, `\n${lines}\n`);
  await cluster.down();
  await cluster.up();
}

async function damageAndRepair(cluster: Cluster, damage: DamageBlock): Promise<void> {
  const service = await serveObjects(cluster, 'box');
  const folder = temporaryDirectory();
  const files = { swift: randomBytes(2 * MIB), rclone: randomBytes(2 * MIB), sync: randomBytes(2 * MIB) };
  const environment = { ST_AUTH: service.authUrls[1]!, ST_USER: USER, ST_KEY: service.key, RCLONE_CONFIG: '/dev/null' };
  const client = (program: string, ...args: string[]) => run(program, args, { directory: folder, environment });
  const remote = ['--swift-auth', environment.ST_AUTH, '--swift-user', USER, '--swift-key', service.key];
  const uploadAll = async () => {
    await client('swift', 'upload', 'box', 'swift');
    await client('rclone', ...remote, 'copyto', '--ignore-times', 'rclone', ':swift:box/rclone');
    await client(process.execPath, LAUNCHER, 'sync', 'sync', 'object:/demo/box/sync');
  };
  for (const [name, content] of Object.entries(files)) writeFileSync(join(folder, name), content);
  await uploadAll();
  expect(await request(service, 'PUT', 'twin', files.swift)).toMatchObject({ status: 201 });
  await cluster.createVolume('disk', '8M');
  await qemuIo(cluster.uri('disk', 'n1'), 'write -P 0x11 0 1M');
  await cluster.json('volume', 'snapshot', 'disk', 'monday');
  await cluster.jsonVia('n3', 'volume', 'hash', 'monday');
  await cluster.json('gc', 'run', '--now');
  expect(await scrub(cluster, 'n2')).toMatchObject({ ok: true, objects: 4, snapshots: 1 });

  await damage(files.swift, flipBit);
  await damage(files.rclone, (block) => block.subarray(0, 4096));
  await damage(files.sync, () => null);
  await damage(Buffer.alloc(MIB, 0x11), flipBit);
  const objects = (...names: string[]) => [...names.map((name) => `/demo/box/${name}`), 'monday'];
  expect((await scrub(cluster, 'n3')).names).toEqual(objects('rclone', 'swift', 'sync', 'twin'));

  await uploadAll();
  expect((await scrub(cluster)).names).toEqual(objects('twin'));
  for (const [name, content] of Object.entries(files)) {
    const response = await request(service, 'GET', name, undefined, 2);
    expect(typeof response !== 'string' && response.body.equals(content), name).toBe(true);
  }
}

requireTools(['swift', 'rclone', 'qemu-io'])('damaged blocks', () => {
  daemonTest('are named, and repaired by swift, rclone and sync', async () => {
    const cluster = await startCluster({ store: 'file' });
    await damageAndRepair(cluster, damageFiles(cluster));
  });
});

requireTools([...CEPH_TOOLS, 'swift', 'rclone', 'qemu-io'])('damaged blocks on Ceph', () => {
  daemonTest('are named, and repaired by swift, rclone and sync', async () => {
    const { confFile, user } = await sharedCeph();
    const raw = new SweptRados(await sharedCeph());
    atTestEnd(() => raw.dispose());
    const cluster = await prepareCluster(atTestEnd);
    const place = ['--ceph-conf', confFile, '--ceph-user', `client.${user}`, '--ceph-namespace', raw.namespace];
    await cluster.up('--store', 'rados', ...place);
    await damageAndRepair(cluster, async (start, change) => {
      const found = [...(await raw.save())].filter(([, { data }]) => data.subarray(0, start.length).equals(start));
      expect(found).toHaveLength(1);
      const [name, object] = found[0]!;
      const data = change(object.data);
      await raw.set(name, data && { ...object, data });
    });
  });
});

daemonTest('a scrub continues after the death of its leader and a restart, and can be canceled', async () => {
  const cluster = await startCluster({ store: 'file' });
  const service = await serveObjects(cluster, 'box');
  const contents = Array.from({ length: 30 }, () => randomBytes(MIB));
  for (const [at, content] of contents.entries()) await request(service, 'PUT', `${10 + at}`, content);
  await configure(cluster, `[scrub]\nbytesPerSecond = ${MIB}`);
  await damageFiles(cluster)(contents[0]!, flipBit);
  const leader = (await cluster.leader('n1'))!;
  const other = cluster.names.find((name) => name !== leader)!;
  const waiting = scrub(cluster, other);
  await eventually('the damage is recorded', async () => (await statusAt(cluster, other)).running?.damagedCount === 1);
  // A scrub that started again would find nothing.
  await damageFiles(cluster)(flipBit(contents[0]!), flipBit);
  await cluster.kill(leader);
  expect(await waiting).toMatchObject({ run: 1, objects: 30, names: ['/demo/box/10'] });

  await cluster.up();
  const canceled = cluster.cli(['scrub', 'run'], { via: other });
  await eventually('the next scrub runs', async () => (await statusAt(cluster, leader)).running);
  expect(await cluster.jsonVia(leader, 'scrub', 'cancel')).toEqual({ run: 2 });
  expect((await canceled).error).toMatchObject({ code: 'conflict', message: 'scrub 2 was canceled' });
  const status = await statusAt(cluster, other);
  expect(status).toMatchObject({ running: null, last: { run: 1 }, nextAt: expect.any(String) });
  await cluster.killAll();
  await cluster.up();
  for (const node of cluster.names) expect(await statusAt(cluster, node)).toEqual(status);
});

requireTools(['qemu-io'])('a node without an object gateway', () => {
  daemonTest('hashes snapshots, scrubs periodically, and reports an unreachable store as an error', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file' });
    expect(await scrub(cluster), 'an empty cluster').toMatchObject({ ok: true, objects: 0 });
    const { config } = nodePaths(cluster.directory, 'n1');
    writeFileSync(config, readFileSync(config, 'utf8').replace(/^\[objects\][^[]*/m, ''));
    await cluster.createVolume('disk', '1T');
    await qemuIo(cluster.uri('disk', 'n1'), 'write -P 0x11 900G 1M');
    await cluster.json('volume', 'snapshot', 'disk', 'monday');
    expect(await scrub(cluster)).toMatchObject({ ok: true, snapshots: 0, unhashedSnapshots: 1 });

    const superblock = join(cluster.directory, 'store/superblock');
    renameSync(superblock, `${superblock}.away`);
    expect((await cluster.cli(['scrub', 'run'])).error).toMatchObject({
      code: 'unavailable',
      message: expect.stringContaining('there is no store'),
    });
    renameSync(`${superblock}.away`, superblock);
    expect(await scrub(cluster)).toMatchObject({ run: 3, ok: true });

    await configure(cluster, '[scrub]\nintervalMs = 1000');
    expect(await cluster.json('volume', 'hash', 'monday')).toMatchObject({ stored: true });
    await damageFiles(cluster)(Buffer.alloc(MIB, 0x11), flipBit);
    await eventually('a periodic scrub finds the damage', async () => {
      return (await statusAt(cluster, 'n1')).last?.damaged[0]?.name === 'monday';
    });
  });
});
