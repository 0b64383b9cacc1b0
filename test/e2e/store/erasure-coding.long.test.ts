/** Stores in erasure-coded pools (2+1) of a real Ceph with three OSDs. */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import {
  type CephCluster,
  ceph,
  createErasureCodedPool,
  startCeph,
  startManager,
  stopCeph,
} from '../../../chaos/ceph/cluster.ts';
import { newPlace, openAt } from '../../../chaos/ceph/stores.ts';
import { type Cluster, prepareCluster } from '../../../chaos/process/cluster.ts';
import { silentLog } from '../../../src/base/index.ts';
import { RadosClient } from '../../../src/blocker/rados/client.ts';
import { requireOverwrites } from '../../../src/blocker/rados/pools.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { blockStoreContract } from '../../contract/block-store.ts';
import { expectBytes, pattern } from '../../contract/store-support.ts';
import { requireTools } from '../../support/tools.ts';
import { buildBinding, CEPH_TOOLS, whileStopped } from '../support/ceph.ts';
import { objectAccount } from '../support/object-account.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

const MIB = 1 << 20;
const BLOCK_BYTES = 4 * MIB;

requireTools([...CEPH_TOOLS, 'ceph-mgr'])('erasure-coded pools', () => {
  let directory: string;
  let shared: CephCluster;

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'archipelago-ceph-'));
    await buildBinding();
    shared = await startCeph({ directory, osds: 3 });
    await startManager(shared);
    for (const pool of ['ec-contract', 'ec-blocks'])
      await createErasureCodedPool(shared.confFile, pool, { overwrites: true });
  }, 600_000);
  afterAll(() => stopCeph(directory, true));

  const up = (cluster: Cluster, pool: string, nodes: number) =>
    cluster.up(
      '--nodes',
      String(nodes),
      '--store',
      'rados',
      '--ceph-conf',
      shared.confFile,
      '--ceph-blocks-pool',
      pool,
    );

  async function open() {
    const place = { ...newPlace(shared), user: 'admin', mapsPool: 'ec-contract', blocksPool: 'ec-contract' };
    const [first, second] = await Promise.all([openAt(place), openAt(place)]);
    return { first, second, end: async () => void (await Promise.all([first.close(), second.close()])) };
  }

  blockStoreContract('rados, with maps and blocks erasure-coded', open, {
    guardsObjects: true,
    durableAtOnce: true,
    tellsUsage: false,
    randomRuns: 4,
  });

  it('refuses to start without allow_ec_overwrites, and starts after the command that it names', async () => {
    await createErasureCodedPool(shared.confFile, 'ec-plain', { overwrites: false });
    const cluster = await prepareCluster(atTestEnd);
    await expect(up(cluster, 'ec-plain', 1)).rejects.toThrow('ceph osd pool set ec-plain allow_ec_overwrites true');
    await ceph(shared.confFile, 'osd', 'pool', 'set', 'ec-plain', 'allow_ec_overwrites', 'true');
    await cluster.up();
    await cluster.createVolume('disk', '16M');
    const guest = await NbdClient.connect(cluster.uri('disk', 'n1'));
    for (const seed of [1, 2]) await guest.write(512, pattern(seed, 512));
    expectBytes(await guest.read(512, 512), pattern(2, 512));
    await guest.close();
  });

  it('continues with a warning when the monitors do not respond to the check of the pools', async () => {
    const warnings: string[] = [];
    const log = { ...silentLog, warn: (_: object, message: string) => void warnings.push(message) };
    const client = await RadosClient.connect(
      { ...newPlace(shared), onBlocklisted: () => undefined },
      systemClock,
      silentLog,
    );
    atTestEnd(() => client.close());
    await whileStopped([shared.monitorPid], () => requireOverwrites(client, ['maps', 'blocks'], log));
    expect(warnings).toEqual([expect.stringContaining('starting without the check')]);
  });

  it('serves small overwrites, clones, discards, objects and a failover, and garbage collection frees the space', async () => {
    const cluster = await prepareCluster(atTestEnd);
    await up(cluster, 'ec-blocks', 3);
    const blocks = async () =>
      (await run('rados', ['--conf', shared.confFile, '-p', 'ec-blocks', '--all', 'ls'])).match(/\bblock\./g)?.length ??
      0;
    const store = async () => (await cluster.status()).store;

    await cluster.createVolume('disk', '32M', 'n1');
    const expected = Buffer.from(pattern(1, 32 * MIB));
    const guest = await NbdClient.connect(cluster.uri('disk', 'n1'));
    await guest.write(0, expected);
    // Inside a chunk, across two chunks, across two stripes and across two blocks.
    for (const offset of [512, 3584, 7680, BLOCK_BYTES - 512]) {
      expected.set(pattern(offset, 1024), offset);
      await guest.write(offset, pattern(offset, 1024));
    }
    await guest.trim(2 * BLOCK_BYTES, BLOCK_BYTES);
    expected.fill(0, 2 * BLOCK_BYTES, 3 * BLOCK_BYTES);
    await guest.zero(3 * BLOCK_BYTES + 512, 20_480);
    expected.fill(0, 3 * BLOCK_BYTES + 512, 3 * BLOCK_BYTES + 512 + 20_480);
    expectBytes(await guest.read(0, 32 * MIB), expected);
    await guest.close();

    await eventually(
      'the usage is the data without its parity',
      async () => {
        const { usedBytes } = await store();
        return usedBytes >= 27 * MIB && usedBytes < 36 * MIB;
      },
      120_000,
    );
    const raw = (
      JSON.parse(await ceph(shared.confFile, 'df', '--format', 'json')) as { stats: { total_avail_bytes: number } }
    ).stats.total_avail_bytes;
    // Two thirds, less Ceph's reserve of 5 %.
    expect(((await store()).availableBytes ?? 0) / raw).toBeCloseTo(0.63, 1);

    await cluster.json('volume', 'snapshot', 'disk', 'base');
    await cluster.json('volume', 'clone', 'base', 'copy');
    const clone = await NbdClient.connect(cluster.uri('copy', 'n2'));
    await clone.write(5120, pattern(7, 512));
    expectBytes(
      await clone.read(0, 32 * MIB),
      Buffer.concat([expected.subarray(0, 5120), pattern(7, 512), expected.subarray(5632)]),
    );
    await clone.close();

    await cluster.createVolume('busy', '16M', 'n1');
    const writer = await Writer.start({ uri: cluster.uri('busy', 'n2'), seed: 5, maxBytes: 64 << 10, zeroes: true });
    await writer.progress(100);
    await cluster.kill('n1');
    await writer.progress(100);
    await writer.stop();
    expect(writer.errors).toEqual([]);
    await writer.verify(cluster.uri('busy', 'n3'));
    const snapshot = await NbdClient.connect(cluster.uri('base', 'n3'));
    expectBytes(await snapshot.read(0, 32 * MIB), expected);
    await snapshot.close();
    await cluster.up();

    const account = await objectAccount(cluster);
    const body = Buffer.from(pattern(9, 5 * MIB + 123));
    expect(await account.status('PUT', 'box/file', body)).toBe(201);
    expectBytes(await account.read('box/file'), body);
    expect(await account.status('DELETE', 'box/file')).toBe(204);

    expect(await blocks()).toBeGreaterThan(8);
    for (const name of ['busy', 'copy', 'disk', 'base']) {
      expect(await cluster.json('volume', 'check', name)).toMatchObject({ ok: true });
      await cluster.json('volume', 'rm', name);
    }
    // The blocks of the object stay until the gateway has released their generation.
    const isEmptyAfterGc = async () => {
      await cluster.json('gc', 'run', '--now');
      return (await blocks()) === 0;
    };
    await eventually('garbage collection has removed all blocks', isEmptyAfterGc, 180_000);
    await eventually('the space is free again', async () => (await store()).usedBytes < 4 * MIB, 120_000);
  });
});
