/**
 * Typical Ceph failures: I/O must wait or fail with a specific error, the node must stay up, and no acknowledged write
 * may be lost.
 */
import { randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { beforeAll, expect, it } from 'vitest';
import { type CephCluster, ceph, createPool } from '../../../chaos/ceph/cluster.ts';
import { setFull } from '../../../chaos/ceph/full.ts';
import { newPlace, openAt } from '../../../chaos/ceph/stores.ts';
import type { ArchipelagoError } from '../../../src/base/index.ts';
import {
  done,
  epochOf,
  expectBytes,
  expectCode,
  generationOf,
  owner,
  pattern,
  readOf,
  volumeId,
} from '../../contract/store-support.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph, whileStopped } from '../support/ceph.ts';
import { nbdsh, temporaryDirectory } from '../support/clients.ts';
import { type Cluster, type ClusterStatus, startCluster, type VolumeInfo } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { eventually, sleep } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

const suite = requireTools([...CEPH_TOOLS, 'nbdsh', 'python3-libnbd']);

/**
 * Many lease periods, and longer than Ceph's default time to mark an OSD down. The faults under test need this long in
 * every tier.
 */
const STALL_MS = 30_000;
const generation = generationOf(7);

/** The leases and epochs that must not change while Ceph is slow. */
async function ownership(cluster: Cluster) {
  const admin = cluster.admin('n1');
  const { nodes } = await admin.call<ClusterStatus>('GET', '/v1/cluster');
  const { owner: holder } = await admin.call<VolumeInfo>('GET', '/v1/volumes/disk');
  return { holder, nodes: nodes.map(({ name, lease, volumes }) => ({ name, lease, volumes })) };
}

suite('Ceph', () => {
  let shared: CephCluster;

  beforeAll(async () => {
    shared = await sharedCeph();
  });

  async function open(place = newPlace(shared)) {
    const store = await openAt(place);
    atTestEnd(() => store.close());
    return store;
  }

  daemonTest('stalls, fills up and recovers: guest I/O waits or fails, and no lease is lost', async () => {
    const cluster = await startCluster();
    await cluster.createVolume('disk', '256M');
    const region = { start: 0, end: 128 << 20 };
    const load = { maxBytes: 256 << 10, requestsPerSecond: 100, zeroes: true };
    const writer = await Writer.start({ uri: cluster.uri('disk', 'n2'), seed: 1, region, ...load });
    await writer.progress(50);
    const before = await ownership(cluster);
    expect(before.nodes.map(({ lease }) => lease)).toEqual([true, true, true]);
    const holder = before.holder?.node ?? '';

    await whileStopped(shared.osdPids, async () => {
      const until = performance.now() + STALL_MS;
      const half = performance.now() + STALL_MS / 2;
      let acknowledged: number | null = null;
      let asked = 0;
      while (performance.now() < until) {
        expect(await ownership(cluster)).toEqual(before);
        // The owner serves reads that need only the in-memory map, and checks its lease for each response.
        await nbdsh(cluster.uri('disk', holder), 'assert h.pread(4096, 200 * 1024 * 1024) == bytes(4096)');
        // All other I/O waits. By half time, the writer's whole queue is blocked.
        if (performance.now() > half) acknowledged ??= writer.acknowledged;
        asked++;
      }
      expect(asked).toBeGreaterThan(1);
      expect(writer.acknowledged).toBe(acknowledged);
    });
    await writer.progress(50);
    expect(await ownership(cluster)).toEqual(before);
    expect(writer.errors).toEqual([]);

    // Without the monitor, connected nodes continue and a starting node waits.
    await whileStopped([shared.monitorPid], async () => {
      await writer.progress(100);
      await cluster.kill('n3');
      await cluster.start('n3');
      await sleep(STALL_MS / 10);
      expect((await ownership(cluster)).nodes.find(({ name }) => name === 'n3')?.lease).toBe(false);
      await writer.progress(50);
    });
    await cluster.ready('n3');
    expect(writer.errors).toEqual([]);

    await setFull(shared, true);
    await eventually('guests get no-space errors', () => writer.errors.length >= 5, 120_000);
    await cluster.json('volume', 'rm', 'first');
    await setFull(shared, false);
    const failures = await eventually('writes succeed again', async () => {
      const count = writer.errors.length;
      await writer.progress(100);
      return writer.errors.length === count ? count : null;
    });
    expect(failures).toBeGreaterThan(0);
    expect(new Set(writer.errors.map(({ code }) => code))).toEqual(new Set(['no-space']));
    expect(writer.disconnects).toBe(0);
    await writer.pause();
    for (const node of cluster.names) await writer.verify(cluster.uri('disk', node));
    expect((await ownership(cluster)).holder).toEqual(before.holder);
    expect(await cluster.json('volume', 'check', 'disk')).toMatchObject({ ok: true });
    await writer.stop();
  });

  daemonTest('loses or corrupts an object: reads and the check fail, and other volumes are served', async () => {
    const cluster = await startCluster();
    const namespace = /namespace = "(.+)"/.exec(readFileSync(`${cluster.directory}/n1/node.toml`, 'utf8'))?.[1] ?? '';
    const rados = (pool: string, ...args: string[]) =>
      run('rados', ['--conf', shared.confFile, '-p', pool, '-N', namespace, ...args]);
    for (const name of ['whole', 'disk']) {
      await cluster.createVolume(name, '16M', 'n1');
      await nbdsh(
        cluster.uri(name, 'n1'),
        'for at in range(4): h.pwrite(bytes([at + 1]) * 65536, at * 4 * 1024 * 1024)\nh.flush()',
      );
    }
    const names = (await rados('blocks', 'ls'))
      .split('\n')
      .filter((name) => name.startsWith('block.'))
      .sort();
    const [, , gone] = names.filter((name) => name.split('.')[1] === names.at(-1)?.split('.')[1]) as [
      string,
      string,
      string,
    ];
    await rados('blocks', 'rm', gone);
    const program = `def got(at):
  try:
    return h.pread(512, at)[:1].hex()
  except nbd.Error as ex:
    return ex.errno
print(*[got(at * 4 * 1024 * 1024) for at in range(4)])`;
    expect((await nbdsh(cluster.uri('disk', 'n2'), program)).trim()).toBe('01 02 EIO 04');
    expect(await cluster.cli(['volume', 'check', 'disk'])).toMatchObject({ status: 1 });
    expect((await nbdsh(cluster.uri('whole', 'n2'), program)).trim()).toBe('01 02 03 04');

    // The change of owner checkpoints the volume's map, so the next owner reads these pages.
    const file = `${temporaryDirectory()}/page`;
    const mine = async () => (await rados('maps', 'ls')).split('\n').filter((name) => name.startsWith('page.'));
    await cluster.terminate('n1');
    const pages = await eventually('the map is checkpointed', async () =>
      (await mine()).length >= 2 ? await mine() : null,
    );
    for (const page of pages) {
      await rados('maps', 'get', page, file);
      const bytes = readFileSync(file);
      bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] as number) ^ 4;
      writeFileSync(file, bytes);
      await rados('maps', 'put', page, file);
    }
    await cluster.kill('n2', 'n3');
    await cluster.up();
    expect(await cluster.cli(['volume', 'check', 'whole'])).toMatchObject({ status: 1 });
  });

  it('loses a pool: every operation fails, and none treats the store as empty', async () => {
    const [mapsPool, blocksPool] = [`maps-${randomUUID()}`, `blocks-${randomUUID()}`];
    for (const pool of [mapsPool, blocksPool]) await createPool(shared.confFile, pool);
    const place = { ...newPlace(shared), user: 'admin', mapsPool, blocksPool };
    const store = await open(place);
    const volume = await owner(store, 1, 1);
    const object = volume.object(generation, 1);
    await done((waiter) => object.create(0, pattern(1, 4096), waiter));
    await volume.writeHeader(pattern(1, 100));
    await done((waiter) => volume.appendJournal(1, 0, pattern(2, 10), waiter));
    for (const pool of [mapsPool, blocksPool])
      await ceph(shared.confFile, 'osd', 'pool', 'delete', pool, pool, '--yes-i-really-really-mean-it');
    // The OSD serves both pools until it receives the map without them. The pool of blocks was deleted last.
    await eventually('the OSD has dropped the pools', () =>
      readOf(object, 0, 512).then(
        () => false,
        () => true,
      ),
    );
    for (const ask of [
      () => readOf(object, 0, 512),
      () => done((waiter) => object.write(0, pattern(2, 512), waiter)),
      () => done((waiter) => object.remove(waiter)),
      () => done((waiter) => volume.object(generation, 2).create(0, pattern(2, 512), waiter)),
      () => done((waiter) => volume.appendJournal(1, 0, pattern(2, 10), waiter)),
      () => volume.writeHeader(pattern(2, 100)),
      () => volume.dropSegments(2),
      () => store.readHeader(volumeId(1)),
      () => store.readLog(volumeId(1)),
      () => store.takeOver(volumeId(2), epochOf(1), false),
      () => store.objectExists({ generation, index: 1 }),
      () => store.removeLog(volumeId(1)),
    ]) {
      await expectCode(ask(), 'io-error');
    }
    // A new pool of the same name must not be mistaken for the original.
    for (const pool of [mapsPool, blocksPool]) await createPool(shared.confFile, pool);
    await expectCode(openAt({ ...place, mustExist: true }), 'not-found');
  });

  it('admits only users with a valid key and sufficient capabilities', async () => {
    const place = newPlace(shared);
    const at = ({ namespace } = place) =>
      `allow rw pool=${place.mapsPool} namespace=${namespace}, allow rw pool=${place.blocksPool} ` +
      `namespace=${namespace}`;
    const directory = temporaryDirectory();
    const withUser = async (user: string, osd: string, change = (keyring: string) => keyring) => {
      const keyring = await ceph(
        shared.confFile,
        'auth',
        'get-or-create',
        `client.${user}`,
        'mon',
        'allow r',
        'osd',
        osd,
      );
      const [confFile, keyringFile] = [`${directory}/${user}.conf`, `${directory}/${user}.keyring`];
      writeFileSync(keyringFile, change(keyring), { mode: 0o600 });
      writeFileSync(
        confFile,
        readFileSync(shared.confFile, 'utf8').replace(/^keyring = .*$/m, `keyring = ${keyringFile}`),
      );
      return { ...place, user, confFile };
    };
    // The operations that the minimal capabilities of docs/guides/stores.md must allow.
    const store = await open(await withUser('least', at()));
    const volume = await owner(store, 1, 1);
    await done((waiter) => volume.object(generation, 1).create(0, pattern(1, 4096), waiter));
    await done((waiter) => volume.object(generation, 1).fence(waiter));
    await done((waiter) => volume.object(generation, 1).zero(0, 512, waiter));
    await done((waiter) => volume.appendJournal(1, 0, pattern(2, 10), waiter));
    await volume.writeHeader(pattern(1, 100));
    await volume.writePage(generation, 1, pattern(1, 100));
    expect((await store.status()).kind).toBe('rados');
    const listed: unknown[] = [];
    for await (const names of store.list('object', () => true)) listed.push(...names);
    expect(listed).toEqual([{ generation, index: 1 }]);
    expect((await store.remove('object', [{ generation, index: 1 }])).count).toBe(1);

    const refused = (opening: Promise<unknown>) =>
      opening.then(
        () => 'let in',
        ({ code, message }: ArchipelagoError) => `${code}: ${message}`,
      );
    expect(await refused(openAt(await withUser('stranger', at({ ...place, namespace: 'elsewhere' }))))).toMatch(
      /^forbidden: .*is not allowed/,
    );
    const forged = (keyring: string) => keyring.replace(/key = .*/, 'key = AQBTYWFhAAAAABAAsxWCi1k4LTOAKH3YQkP5Xw==');
    expect(await refused(openAt(await withUser('forger', at(), forged)))).toMatch(
      /^forbidden: connecting .*is not allowed/,
    );
    expect(await refused(openAt({ ...place, user: 'nobody' }))).toMatch(/^(forbidden|not-found): /);
    expect(await refused(openAt({ ...place, confFile: `${directory}/none` }))).toMatch(
      /^not-found: Ceph's configuration file .*none does not exist/,
    );
    expect(await refused(openAt({ ...place, blocksPool: 'none' }))).toMatch(/^not-found: Ceph's pool 'none'/);
    expect(await refused(openAt({ ...place, clusterId: randomUUID() }))).toMatch(/^conflict: .*belongs to cluster/);
  });

  it('blocklists a client: the process is notified before any operation fails', async () => {
    const order: string[] = [];
    const store = await openAt(newPlace(shared), () => order.push('shut out'));
    atTestEnd(() => store.close());
    const volume = await owner(store);
    const object = volume.object(generation, 1);
    await done((waiter) => object.create(0, pattern(1, 512), waiter));
    // This matches every client at the address.
    const address = '127.0.0.1:0/0';
    await ceph(shared.confFile, 'osd', 'blocklist', 'add', address, '60');
    try {
      await eventually('an operation fails', () =>
        done((waiter) => object.write(0, pattern(2, 512), waiter)).then(
          () => false,
          ({ code }: ArchipelagoError) => order.push(code),
        ),
      );
    } finally {
      await ceph(shared.confFile, 'osd', 'blocklist', 'rm', address);
    }
    expect(order.slice(0, 2)).toEqual(['shut out', 'io-error']);
    const next = await open();
    await next.status();
  });

  it('stalls with more operations than its in-flight limit: no call blocks, and all complete', async () => {
    const volume = await owner(await open());
    const [large, small] = [pattern(1, 4 << 20), pattern(2, 512)];
    const operations = await whileStopped(shared.osdPids, async () => {
      const started = [
        ...Array.from({ length: 40 }, (_, index) =>
          done((waiter) => volume.object(generation, index).create(0, large, waiter)),
        ),
        ...Array.from({ length: 1500 }, (_, index) =>
          done((waiter) => volume.object(generation, 1000 + index).create(0, small, waiter)),
        ),
      ];
      // A blocking call would deadlock, because this thread must resume the OSD.
      await sleep(100);
      return { started };
    });
    await Promise.all(operations.started);
    expectBytes(await readOf(volume.object(generation, 39), 0, large.byteLength), large);
    expectBytes(await readOf(volume.object(generation, 2499), 0, small.byteLength), small);
  });
});
