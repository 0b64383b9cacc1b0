/**
 * A full Ceph cluster or pool. Operations that need no space must continue, and the others must resume when space is
 * freed.
 */
import { randomBytes } from 'node:crypto';
import { beforeAll, expect, it } from 'vitest';
import { type CephCluster, ceph, createPool, startManager } from '../../../chaos/ceph/cluster.ts';
import { setFull } from '../../../chaos/ceph/full.ts';
import { newPlace, openAt } from '../../../chaos/ceph/stores.ts';
import { type ClusterStatus, prepareCluster } from '../../../chaos/process/cluster.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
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
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { objectAccount } from '../support/object-account.ts';
import { atTestEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

const MIB = 1 << 20;
const BLOCK_BYTES = 4 * MIB;
const generation = generationOf(7);

requireTools([...CEPH_TOOLS, 'ceph-mgr'])('a full Ceph', () => {
  let shared: CephCluster;

  beforeAll(async () => {
    shared = await sharedCeph();
  });

  async function fill(): Promise<void> {
    atTestEnd(() => setFull(shared, false));
    await setFull(shared, true);
  }

  it('refuses new data atomically, and accepts the writes that an owner needs to operate', async () => {
    const store = await openAt(newPlace(shared));
    atTestEnd(() => store.close());
    const volume = await owner(store, 1, 1);
    const object = volume.object(generation, 1);
    await done((waiter) => object.create(0, pattern(1, 4096), waiter));
    await done((waiter) => volume.appendJournal(1, 0, pattern(2, 100), waiter));
    await volume.writeHeader(pattern(3, 100));
    await volume.expectFreeSpace?.(generation);
    await fill();
    expect((await store.status()).availableBytes, 'without a manager too').toBe(0);

    for (const refused of [
      () => done((waiter) => volume.object(generation, 2).create(0, pattern(1, 512), waiter)),
      () => done((waiter) => object.write(2048, pattern(9, 4096), waiter)),
      () => done((waiter) => volume.appendJournal(1, 100, pattern(9, 10), waiter)),
      () => done((waiter) => volume.appendJournal(2, 0, pattern(9, 10), waiter)),
      async () => volume.expectFreeSpace?.(generation),
    ]) {
      await expectCode(refused(), 'no-space');
    }
    expectBytes(await readOf(object, 0, 8192), Buffer.concat([pattern(1, 4096), new Uint8Array(4096)]));
    // These two share an operation, and only one of them needs space.
    await Promise.all([
      expectCode(
        done((waiter) => object.write(4096, pattern(9, 4096), waiter)),
        'no-space',
      ),
      done((waiter) => object.write(0, pattern(4, 4096), waiter)),
    ]);
    expectBytes(await readOf(object, 0, 8192), Buffer.concat([pattern(4, 4096), new Uint8Array(4096)]));
    await done((waiter) => object.fence(waiter));
    await done((waiter) => volume.appendJournal(1, 100, pattern(5, 50), waiter, true));
    await volume.writePage(generation, 1, pattern(6, 9000));
    await volume.writeHeader(pattern(7, 200));
    await volume.dropSegments(1);

    const next = await store.takeOver(volumeId(1), epochOf(2), false);
    expectBytes(next.header as Uint8Array, pattern(7, 200));
    expectBytes(next.segments[0]?.bytes as Uint8Array, Buffer.concat([pattern(2, 100), pattern(5, 50)]));
    expect(next.segments.slice(1).every(({ bytes }) => bytes.byteLength === 0)).toBe(true);
    const first = await owner(store, 2, 1);
    await done((waiter) => first.appendJournal(1, 0, pattern(8, 100), waiter, true));
    await done((waiter) => next.store.object(generation, 1).remove(waiter));
    await store.removeLog(volumeId(2));
  });

  daemonTest(
    'serves reads, flushes, removals and changes of owner, and resumes writes when space is freed',
    async () => {
      await startManager(shared);
      const cluster = await startCluster();
      for (const name of ['disk', 'gone']) await cluster.createVolume(name, '1G', 'n1');
      // Its last client detaches just before all nodes are killed, and may then still count as its writer.
      await cluster.json('volume', 'writers', 'disk', 'many');
      await cluster.createVolume('never', '1G');
      await cluster.createVolume('busy', '64M', 'n1');
      const before = await NbdClient.connect(cluster.uri('disk', 'n1'));
      for (const block of [0, 1, 2]) await before.write(block * BLOCK_BYTES, pattern(block, 65536));
      // One guest writes throughout, to both allocated and unallocated blocks.
      const writer = await Writer.start({
        uri: cluster.uri('busy', 'n2'),
        seed: 3,
        maxBytes: 64 << 10,
        requestsPerSecond: 50,
        zeroes: true,
      });
      await writer.progress(20);
      await fill();
      await before.flush();
      await before.close();

      await cluster.kill('n1');
      const guest = await NbdClient.connect(cluster.uri('disk', 'n2'));
      expectBytes(await guest.read(0, 65536), pattern(0, 65536));
      await guest.write(0, pattern(10, 65536));
      await guest.trim(BLOCK_BYTES, BLOCK_BYTES);
      // Too large for the write log, which may still accept small writes just after the store has become full.
      const refused = expectCode(guest.write(100 * BLOCK_BYTES, pattern(9, 65536)), 'no-space');
      // The following runs while that write waits.
      expectBytes(await guest.read(100 * BLOCK_BYTES, 4096), new Uint8Array(4096));
      await guest.flush();
      expect(await cluster.cli(['volume', 'snapshot', 'disk', 'refused'])).toMatchObject({
        error: { code: 'no-space' },
      });
      for (const name of ['gone', 'never']) await cluster.json('volume', 'rm', name);
      await cluster.json('gc', 'run');
      await cluster.migrate('disk', 'n3');
      await refused;
      expectBytes(await guest.read(100 * BLOCK_BYTES, 4096), new Uint8Array(4096));
      await guest.close();

      await eventually('the other guest got an error', () => writer.errors.length > 0, 60_000);
      await cluster.killAll();
      await cluster.up();
      const again = await NbdClient.connect(cluster.uri('disk', 'n1'));
      expectBytes(await again.read(0, 65536), pattern(10, 65536));
      expectBytes(await again.read(BLOCK_BYTES, 65536), new Uint8Array(65536));
      let ended = false;
      const waiting = (async () => {
        // Act like a guest that is resumed after each ENOSPC pause.
        for (;;) {
          const error = await again.write(100 * BLOCK_BYTES, pattern(11, 4096)).then(
            () => null,
            (failure: { code: string }) => failure,
          );
          if (error === null) break;
          expect(error.code).toBe('no-space');
        }
        ended = true;
      })();
      await again.flush();
      expect(ended).toBe(false);
      await setFull(shared, false);
      await waiting;
      expectBytes(await again.read(100 * BLOCK_BYTES, 4096), pattern(11, 4096));
      await again.close();
      await writer.progress(100);
      await writer.pause();
      expect(new Set(writer.errors.map(({ code }) => code))).toEqual(new Set(['no-space']));
      for (const node of cluster.names) await writer.verify(cluster.uri('busy', node));
      for (const name of ['disk', 'busy'])
        expect(await cluster.json('volume', 'check', name)).toMatchObject({ ok: true });
      await cluster.json('volume', 'snapshot', 'disk', 'taken');
      await writer.stop();
    },
  );

  daemonTest('discards and zeroes shared blocks, also through another node', async () => {
    const cluster = await startCluster();
    await cluster.createVolume('disk', '12M', 'n1');
    const content = pattern(1, 3 * BLOCK_BYTES);
    const local = await NbdClient.connect(cluster.uri('disk', 'n1'));
    await local.write(0, content);
    await cluster.json('volume', 'snapshot', 'disk', 'before');
    const remote = await NbdClient.connect(cluster.uri('disk', 'n2'));
    // As in a migration, so that the other client becomes the writer while the store is full.
    await local.flush();
    await fill();
    await remote.zero(MIB, MIB);
    // The end is not aligned, so the last block would need a copy.
    await remote.trim(3 * MIB, 6 * MIB + 512);
    await expectCode(remote.zero(3 * MIB, 6 * MIB + 512), 'no-space');
    expectBytes(await local.read(0, content.length), content.fill(0, MIB, 2 * MIB).fill(0, 3 * MIB, 8 * MIB));
    await Promise.all([local.close(), remote.close()]);
  });

  daemonTest(
    'refuses uploads before the quota of a pool, reports the pool as full, and frees space by deletion',
    async () => {
      await startManager(shared);
      const setQuota = (bytes: number) =>
        ceph(shared.confFile, 'osd', 'pool', 'set-quota', 'limited', 'max_bytes', String(bytes));
      await createPool(shared.confFile, 'limited');
      await setQuota(64 * MIB);
      const cluster = await prepareCluster(atTestEnd);
      await cluster.up(
        '--nodes',
        '1',
        '--store',
        'rados',
        '--ceph-conf',
        shared.confFile,
        '--ceph-blocks-pool',
        'limited',
      );
      const available = async () =>
        (await cluster.json<ClusterStatus>('cluster', 'status')).store.availableBytes ?? Number.NaN;
      await eventually('the quota is the free space', async () => (await available()) <= 64 * MIB);
      const account = await objectAccount(cluster);
      const body = randomBytes(4 * MIB);
      const stored = await account.fill('large', body);
      expect(stored).toBeGreaterThanOrEqual(10);
      expect(stored).toBeLessThanOrEqual(14);
      await cluster.createVolume('disk', '1G', 'n1');
      const guest = await NbdClient.connect(cluster.uri('disk', 'n1'));
      await guest.write(0, body);
      // A quota counts the holes of an object, so these few bytes fill the pool.
      for (const block of [2, 3, 4, 5, 6, 7]) await guest.write(block * BLOCK_BYTES - 512, pattern(1, 512));
      await guest.close();
      await eventually(
        'the pool is full',
        async () => (await ceph(shared.confFile, 'osd', 'pool', 'ls', 'detail')).includes('full_quota'),
        60_000,
      );
      await eventually('no space is reported', async () => (await available()) === 0);
      expect(await account.status('PUT', 'box/empty')).toBe(507);

      await cluster.killAll();
      await cluster.up();
      expectBytes(await account.read('box/large-0'), body);
      for (let number = 1; number < stored; number++)
        expect(await account.status('DELETE', `box/large-${number}`)).toBe(204);
      await cluster.json('volume', 'rm', 'disk');
      await cluster.json('gc', 'run', '--now');
      await eventually(
        'an upload fits again',
        async () => (await account.status('PUT', 'box/again', body)) === 201,
        60_000,
      );
    },
  );
});
