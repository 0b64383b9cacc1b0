/** `volume du` with real daemons: each prediction is compared with what the removal and GC then free in the store. */
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { CephCluster } from '../../../chaos/ceph/cluster.ts';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import type { StoreUsageView, UsageTotalView, UsageView } from '../../../src/api/admin.ts';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { osdStoredBytes, sharedCeph } from '../support/ceph.ts';
import { shareCluster } from '../support/cluster.ts';
import { objectAccount } from '../support/object-account.ts';
import { run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const IS_ON_CEPH = process.env['ARCHIPELAGO_TEST_STORE'] === 'rados';
/** The pools also hold the registry backup, which grows with each change. */
const NOISE_BYTES = IS_ON_CEPH ? 16 * KIB : 0;

describe('volume du', { timeout: 240_000 }, () => {
  const cluster = shareCluster({ nodes: 1 });
  let client: AdminClient;
  let api: AdminClient['request'];
  let ceph: CephCluster | null;
  let emptyBytes: number;
  beforeAll(async () => {
    client = new AdminClient(cluster().node('n1').adminSocket, systemClock);
    api = client.request;
    ceph = IS_ON_CEPH ? await sharedCeph() : null;
    emptyBytes = await storeBytes();
  }, 60_000);

  /** Asks du(1) or the OSD, which share no code with the scan. */
  async function storeBytes(): Promise<number> {
    if (ceph !== null) return osdStoredBytes(ceph);
    const folders = ['blocks', 'pages', 'volumes'].map((name) => join(cluster().directory, 'store', name));
    const below = await run('du', ['--summarize', '--total', '--block-size=1', ...folders]);
    return Number(/(\d+)\s+total/.exec(below)![1]);
  }

  async function collect(now = false): Promise<void> {
    const { cycle } = await api('collect', { query: { now } });
    await eventually('the GC cycle has ended', async () => ((await api('collectionStatus')).last?.cycle ?? 0) >= cycle);
    expect((await api('collectionStatus')).last?.error).toBeNull();
  }

  async function write(name: string, work: (volume: NbdClient) => Promise<unknown>): Promise<void> {
    const volume = await NbdClient.connect(cluster().uri(name, 'n1'));
    await work(volume);
    await volume.flush();
    await volume.close();
  }

  const fill = (name: string, offset: number, length: number) =>
    write(name, (volume) => volume.write(offset, randomBytes(length)));
  const create = (name: string, body: { size?: number; blockSize?: number; account?: string } = {}) =>
    api('createVolume', { body: { name, size: 64 * MIB, ...body } });
  const snapshot = (name: string, as: string) => api('snapshotVolume', { name, body: { name: as } });
  const clone = (name: string, as: string) => api('cloneSnapshot', { name, body: { name: as } });
  const usageOf = async (name: string) => (await api('volumeUsage', { query: { name } }))[0]!;
  const remove = (name: string) =>
    eventually(`${name} is removed`, () => api('removeVolume', { name }).then(Boolean, () => false));

  /** `aboutBytes` is what the scenario is built to free, so that the two figures cannot agree by both being wrong. */
  async function expectFreed(
    predicted: UsageView | UsageTotalView,
    aboutBytes: number,
    removal: () => Promise<unknown>,
  ) {
    expect(predicted).toMatchObject({ accuracy: 'exact', note: null });
    const before = await storeBytes();
    await removal();
    await collect();
    const freed = before - (await storeBytes());
    const error = Math.abs(predicted.exclusiveBytes! - freed);
    const figures = `${predicted.name}: predicted ${predicted.exclusiveBytes}, freed ${freed}`;
    expect(error, figures).toBeLessThanOrEqual(Math.max(0.05 * freed, NOISE_BYTES));
    expect(Math.abs(freed - aboutBytes), figures).toBeLessThan(160 * KIB);
  }

  async function expectRemovalFrees(name: string, aboutBytes: number): Promise<void> {
    await expectFreed(await usageOf(name), aboutBytes, () => remove(name));
  }

  it('counts neither holes, zeros nor trimmed blocks, at any block size, also after a shrink', async () => {
    await create('scattered');
    await write('scattered', async (volume) => {
      for (let at = 0; at < 64; at++) await volume.write(at * MIB + 512 * KIB, randomBytes(4 * KIB));
      await volume.write(8 * MIB, randomBytes(12 * MIB));
      await volume.trim(8 * MIB, 6 * MIB);
      await volume.write(16 * MIB, new Uint8Array(4 * MIB));
    });
    // The `file` store cannot punch a hole into the middle of an object.
    await expectRemovalFrees('scattered', (IS_ON_CEPH ? 2 : 4) * MIB + 52 * 4 * KIB);

    await create('small', { size: 256 * MIB, blockSize: 64 * KIB });
    for (const offset of [0, 100 * MIB, 200 * MIB]) await fill('small', offset, MIB);
    await api('resizeVolume', { name: 'small', body: { size: 128 * MIB, shrink: true } });
    await collect();
    await expectRemovalFrees('small', 2 * MIB);
  });

  it('follows a chain of clones through the removal of their ancestors, a revert and a crash', async () => {
    await create('base');
    await fill('base', 0, 16 * MIB);
    await snapshot('base', 'base@1');
    await fill('base', 0, 4 * MIB);
    await snapshot('base', 'base@2');
    await clone('base@2', 'child');
    await fill('child', 4 * MIB, 4 * MIB);
    await snapshot('child', 'child@1');
    await clone('child@1', 'grandchild');
    await fill('child', 8 * MIB, 8 * MIB);
    await api('revertVolume', { name: 'child', body: { snapshot: 'child@1' } });
    await collect();
    await expectRemovalFrees('base@1', 4 * MIB);
    await expectRemovalFrees('base@2', 0);
    await expectRemovalFrees('base', 4 * MIB);
    await expectRemovalFrees('child', 0);

    // These partial blocks are only in the journal of a volume that was not closed.
    for (let at = 0; at < 16; at++) await fill('grandchild', at * MIB, 64 * KIB);
    await cluster().killAll();
    await cluster().up();
    await collect();
    const [grandchild] = await cluster().json<UsageView[]>('volume', 'du', 'grandchild');
    expect(grandchild!.sharedBytes! / MIB).toBeCloseTo(16, 1);
    await expectFreed(grandchild!, MIB, () => remove('grandchild'));
    await expectRemovalFrees('child@1', 16 * MIB);
  });

  it('frees the blocks of a snapshot that an open volume has overwritten or discarded', async () => {
    await create('busy');
    await fill('busy', 0, 16 * MIB);
    await snapshot('busy', 'busy@1');
    const attached = await NbdClient.connect(cluster().uri('busy', 'n1'));
    const content = randomBytes(8 * MIB);
    await attached.write(0, content);
    await attached.trim(8 * MIB, 4 * MIB);
    await attached.flush();
    await expectRemovalFrees('busy@1', 12 * MIB);
    expect(content.equals(await attached.read(0, 8 * MIB))).toBe(true);
    await attached.close();
    await expectRemovalFrees('busy', 12 * MIB);
  });

  it('counts the blocks of objects as shared, and a deduplicated block once', async () => {
    const { status } = await objectAccount(cluster());
    const repeated = randomBytes(4 * MIB);
    for (const name of ['first', 'disk'])
      expect(await status('PUT', `box/${name}`, Buffer.concat([repeated, randomBytes(4 * MIB), repeated]))).toBe(201);
    for (const name of ['vm1', 'vm2'])
      await cluster().json('volume', 'clone', 'object:/demo/box/disk', name, '--account=demo');
    await fill('vm1', 16 * KIB, 2 * MIB);
    await fill('vm2', 4 * MIB, 4 * MIB);
    await snapshot('vm2', 'monday');
    await collect(true);
    await expectRemovalFrees('vm1', 2 * MIB + 64 * KIB);
    expect(await status('COPY', 'snapshots/monday', undefined, { destination: 'box/copy' })).toBe(201);
    await expectRemovalFrees('vm2', 0);
    await clone('monday', 'last');
    await collect(true);
    await expectRemovalFrees('monday', 0);
    expect((await usageOf('last')).exclusiveBytes).toBe(0);

    for (const name of ['first', 'disk', 'copy']) expect(await status('DELETE', `box/${name}`)).toBe(204);
    // Tombstones keep the blocks for downloads in flight.
    expect((await usageOf('last')).exclusiveBytes).toBe(0);
    await eventually('the objects are gone', async () => {
      await collect(true);
      return (await api('storeUsage')).objectBytes < MIB;
    });
    await expectRemovalFrees('last', 8 * MIB);
  });

  it('counts the snapshot of an export with its volume, and the volume of an unfinished import', async () => {
    await create('exported');
    await fill('exported', 0, 4 * MIB);
    const exporting = await client.open('beginExport', { body: { volume: 'exported', name: 'temporary' } });
    const withSnapshot = await usageOf('exported');
    const end = (stream: { close(): void }, name: string) => {
      stream.close();
      return eventually(`${name} is gone`, async () => !(await api('volumeUsage')).some((view) => view.name === name));
    };
    await expectFreed(withSnapshot, 4 * MIB, async () => {
      await remove('exported');
      expect((await usageOf('temporary')).exclusiveBytes! / MIB).toBeCloseTo(4, 1);
      await end(exporting, 'temporary');
    });

    const importing = await client.open('beginImport', { body: { name: 'imported', size: 8 * MIB } });
    const volume = await NbdClient.connect(importing.value.uri);
    await volume.write(0, randomBytes(3 * MIB));
    await volume.close();
    const [imported] = await api('volumeUsage');
    expect(imported).toMatchObject({ name: 'imported', kind: 'import' });
    await expectFreed(imported!, 3 * MIB, () => end(importing, 'imported'));
  });

  it("predicts the removal of a whole group, and the store's parts add up", async () => {
    await create('db', { account: 'shop' });
    await fill('db', 0, 8 * MIB);
    await snapshot('db', 'db@1');
    await clone('db@1', 'copy');
    await api('labelVolume', { name: 'copy', body: { 'archipelago/account': null, constructor: '007' } });
    await fill('db', 16 * MIB, 4 * MIB);
    await snapshot('db', 'db@2');
    await collect();
    const members = await cluster().json<UsageView[]>('volume', 'du', '--account', 'shop');
    expect(members.map(({ name }) => name).sort()).toEqual(['db', 'db@1', 'db@2']);
    for (const { exclusiveBytes } of members) expect(exclusiveBytes).toBeLessThan(MIB);
    const byLabel = await cluster().json<UsageTotalView[]>('volume', 'du', '--by', 'label:constructor');
    expect(byLabel.map(({ name }) => name)).toEqual([null, '007']);
    const store = await cluster().json<StoreUsageView>('volume', 'du', '--store');
    expect(Math.abs(emptyBytes + store.totalBytes - (await storeBytes()))).toBeLessThan(
      IS_ON_CEPH ? 256 * KIB : 32 * KIB,
    );
    const socket = cluster().node('n1').adminSocket;
    const stdout = await run(process.execPath, [cluster().launcher, 'volume', 'du', '--socket', socket]);
    expect(stdout).toMatch(/^db@2 +snapshot +64M +0 +12\.0M$/m);
    expect(stdout).toMatch(/^shared, counted once +12\.0M$/m);

    const [shop] = await cluster().json<UsageTotalView[]>('volume', 'du', '--by', 'account');
    expect(shop).toMatchObject({ name: 'shop', volumes: 3 });
    expect(shop!.sharedBytes! / MIB).toBeCloseTo(8, 1);
    await expectFreed(shop!, 4 * MIB, () => Promise.all(members.map(({ name }) => remove(name))));
    await expectRemovalFrees('copy', 8 * MIB);
  });

  // These inspect and damage the files of the store.
  if (IS_ON_CEPH) return;

  it('changes nothing, and marks an unreadable map and every row that it could share blocks with', async () => {
    const directory = join(cluster().directory, 'store');
    const others = new Set(filesBelow(join(directory, 'pages')));
    await create('origin');
    await fill('origin', 0, MIB);
    await snapshot('origin', 'damaged');
    const [page] = filesBelow(join(directory, 'pages')).filter((path) => !others.has(path));
    await fill('origin', 8 * MIB, MIB);
    await snapshot('origin', 'intact');
    await collect();
    // An owner would append to the journal of an idle volume when a hot region cools.
    await cluster().terminate('n1');
    await cluster().start('n1');
    await cluster().ready();
    const state = async () => [
      await run('find', [join(directory, 'volumes'), join(directory, 'blocks'), '-printf', '%p %s %T@\n']),
      await api('listVolumes'),
    ];
    const before = await state();
    await api('storeUsage');
    expect(await state()).toEqual(before);

    const content = readFileSync(page!);
    writeFileSync(page!, 'garbage');
    expect(await usageOf('damaged')).toMatchObject({ exclusiveBytes: null, sharedBytes: null, accuracy: 'unknown' });
    expect(await usageOf('intact')).toMatchObject({
      accuracy: 'upper-bound',
      note: expect.stringContaining("the map of snapshot 'damaged' cannot be read"),
    });
    expect(await api('usageTotals', { query: { by: 'account' } })).toMatchObject([{ exclusiveBytes: null }]);
    writeFileSync(page!, content);
    const { measuredAt, accuracy } = await usageOf('damaged');
    expect(accuracy).toBe('exact');

    // An earlier scan states that it is outdated, and does not serve a volume that it lacks.
    await clone('damaged', 'newer');
    const cached = (name: string) => api('volumeUsage', { query: { name, maxAgeMs: 600_000 } });
    expect(await cached('damaged')).toMatchObject([{ measuredAt, accuracy: 'outdated' }]);
    expect(await cached('newer')).toMatchObject([{ name: 'newer', accuracy: 'exact' }]);
  });
});
