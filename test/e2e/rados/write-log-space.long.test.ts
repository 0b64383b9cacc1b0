/** The write log in pools with little or no free space. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { type CephCluster, ceph, createPool, startManager } from '../../../chaos/ceph/cluster.ts';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { PREVIOUS_LEVEL, previousLauncher, previousRelease } from '../../../chaos/process/released.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { LATEST_LEVEL } from '../../../src/registry/levels.ts';
import { expectBytes } from '../../contract/store-support.ts';
import { SEED } from '../../support/seed.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { type Cluster, newCluster } from '../support/cluster.ts';
import { sectorsFor } from '../support/content.ts';
import { run } from '../support/processes.ts';
import { replaceNodes } from '../support/rolling-upgrade.ts';
import { eventually } from '../support/wait.ts';
import { keepLogging, objectsIn, PAGE, replays, slotBytes, slotNames } from '../support/write-log.ts';
import { Writer } from '../support/writer.ts';

const MIB = 1 << 20;
const SMALL_WRITES = { seed: SEED, maxBytes: 32 << 10, queueDepth: 16, zeroes: true };

requireTools([...CEPH_TOOLS, 'ceph-mgr'])('a write log with little space', () => {
  let shared: CephCluster;

  beforeAll(async () => {
    shared = await sharedCeph();
    await startManager(shared);
  });

  /** Starts a cluster that has one of its pools to itself. */
  async function startWithOwn(kind: 'maps' | 'blocks', launcher = LAUNCHER) {
    const pool = `${kind}-${randomUUID()}`;
    await createPool(shared.confFile, pool);
    const cluster = Object.assign(await newCluster(), { launcher });
    await cluster.up('--store', 'rados', '--ceph-conf', shared.confFile, `--ceph-${kind}-pool`, pool);
    const osdPool = (...command: string[]) => ceph(shared.confFile, 'osd', 'pool', ...command);
    return {
      cluster,
      setQuota: (setting: string, limit: number) => osdPool('set-quota', pool, setting, String(limit)),
      isFull: async () => new RegExp(`'${pool}'.*full_quota`).test(await osdPool('ls', 'detail')),
      usedBytes: async (): Promise<number> =>
        JSON.parse(await osdPool('get-quota', pool, '--format', 'json')).current_num_bytes,
    };
  }

  async function expectLogging(cluster: Cluster): Promise<void> {
    await eventually('the log is emptied', async () => (await slotBytes(cluster)) <= PAGE);
    const client = await NbdClient.connect(cluster.uri('disk', 'n1'));
    await (await keepLogging(cluster, client))();
    await client.close();
  }

  it.for([
    { setting: 'max_bytes', limit: 12 * MIB, hasSlots: true },
    { setting: 'max_objects', limit: 100, hasSlots: false },
  ])('lets an upgrade finish under load, with $setting $limit on `maps`', async (quota, { annotate }) => {
    await run('sh', [join(await previousRelease(), 'scripts/build-rados.sh')]);
    const { cluster, setQuota, isFull, usedBytes } = await startWithOwn('maps', await previousLauncher());
    await setQuota(quota.setting, quota.limit);
    await cluster.createVolume('disk', '32M', 'n1');
    const start = (volume: string, node: string) =>
      Writer.start({ ...SMALL_WRITES, uri: cluster.uri(volume, node), requestsPerSecond: 1000 });
    const writers = [await start('disk', 'n2')];
    await replaceNodes(cluster, LAUNCHER, writers[0]!);
    for (const node of ['n2', 'n3']) {
      await cluster.createVolume(node, '32M', node);
      writers.push(await start(node, node));
    }
    expect([(await cluster.status()).level, await slotNames(cluster)]).toEqual([PREVIOUS_LEVEL, []]);
    const bytesBefore = await usedBytes();

    expect(await cluster.json('cluster', 'upgrade', '--finish')).toMatchObject({ level: LATEST_LEVEL });
    // Together they write about ten times the quota of bytes.
    let peakBytes = 0;
    for (let step = 0; step < 12; step++) {
      await Promise.all(writers.map((writer) => writer.progress(500)));
      expect(await isFull()).toBe(false);
      peakBytes = Math.max(peakBytes, await usedBytes());
    }
    const slots = (await slotNames(cluster)).length;
    expect(slots > 0, 'the log is in use').toBe(quota.hasSlots);
    for (const writer of writers) {
      await writer.stop();
      expect([writer.errors, writer.disconnects]).toEqual([[], 0]);
      await writer.verify();
    }
    const requests = writers.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
    await annotate(JSON.stringify({ requests, slots, bytesBefore, peakBytes }));
  });

  it('replays into a full `blocks` pool, and logs again when that has space', async () => {
    const { cluster, setQuota, isFull } = await startWithOwn('blocks');
    await cluster.createVolume('disk', '64M', 'n1');
    const expected = Buffer.alloc(64 * MIB);
    const expectContent = async () => {
      const reader = await NbdClient.connect(cluster.uri('disk', 'n2'));
      expectBytes(await reader.read(0, expected.length), expected);
      await reader.close();
    };
    const client = await NbdClient.connect(cluster.uri('disk', 'n1'));
    await client.write(56 * MIB, expected.fill(1, 56 * MIB, 57 * MIB).subarray(56 * MIB, 57 * MIB));
    const stop = await keepLogging(cluster, client);
    const objects = await objectsIn(cluster, 'blocksPool');
    for (let offset = PAGE; offset < 48 * MIB; offset += MIB) {
      expected.set(sectorsFor(1, offset, PAGE), offset);
      await client.write(offset, expected.subarray(offset, offset + PAGE));
    }
    await stop();
    await client.close();
    await cluster.killAll();
    expect(await objectsIn(cluster, 'blocksPool'), 'only the log has the writes').toEqual(objects);
    await setQuota('max_bytes', PAGE);
    await eventually('the pool is full', isFull);

    await cluster.up();
    await expectContent();
    expect(replays(cluster)).toHaveLength(1);
    await eventually('the log is emptied', async () => (await slotBytes(cluster)) === PAGE);
    await cluster.killAll();
    await cluster.up();
    await expectContent();

    await setQuota('max_bytes', 0);
    await expectLogging(cluster);
    await expectContent();
  });

  it('loses nothing when logged writes fill the `blocks` pool, and logs again when that has space', async () => {
    const { cluster, setQuota, isFull } = await startWithOwn('blocks');
    await setQuota('max_bytes', 16 * MIB);
    await cluster.admin('n1').request('createVolume', { body: { name: 'disk', size: 256 * MIB, blockSize: MIB / 4 } });
    // It leaves the last block to `keepLogging`.
    const region = { start: 0, end: 255 * MIB };
    const writer = await Writer.start({ ...SMALL_WRITES, uri: cluster.uri('disk', 'n2'), region });
    await writer.progress(20);
    await cluster.migrate('disk', 'n1');
    await eventually('the pool is full', isFull);
    expect(await slotNames(cluster)).not.toEqual([]);
    await eventually('a write is refused', () => writer.errors.length > 0);
    await cluster.kill('n1');
    await cluster.start('n1');

    await setQuota('max_bytes', 0);
    await writer.progress(500);
    await writer.stop();
    expect(new Set(writer.errors.map(({ code }) => code))).toEqual(new Set(['no-space']));
    await cluster.ready();
    await expectLogging(cluster);
    await writer.verify();
    expect(await cluster.json('volume', 'check', 'disk')).toMatchObject({ ok: true });
  });
});
