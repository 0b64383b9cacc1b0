/** Each source of garbage ends the skipping of periodic scans, on simulated nodes. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { Cluster } from '../../../chaos/sim/model/cluster/cluster.ts';
import { countGarbage } from '../../../chaos/sim/model/operations/idling.ts';
import { flush, read, write } from '../../../chaos/sim/ownership/io.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { TOMBSTONE_MS } from '../../../src/objects/index/tombstones.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { longOnly } from '../../support/long-only.ts';

const INTERVAL_MS = 60_000;
const BLOCK_BYTES = 4 << 20;
const DATA = new Uint8Array(100_000).fill(1);

/** The leader is n1. A guest of `disk` is at n2, and its first block is of a closed generation. */
async function setUp() {
  const cluster = new Cluster({ collectsByItself: true, gcIntervalMs: INTERVAL_MS, isAged: true });
  const { time, faults, log } = cluster;
  for (const name of ['n1', 'n2']) await time.until(cluster.start(name));
  onTestFinished(() => {
    for (const name of cluster.names) cluster.kill(name);
  });
  const node = cluster.nodes.get('n2')!;
  const api: AdminRequest = (name, ...rest) => time.until(node.admin.request(name, ...rest));
  await time.until(node.propose({ type: 'raiseLevel', level: LATEST_LEVEL }));
  await api('createVolume', { body: { name: 'disk', size: 2 * BLOCK_BYTES } });
  const guest = await time.until(node.data.devices.attach('disk'));
  await time.until(write(guest, 0, 1, 8192));
  await api('snapshotVolume', { name: 'disk', body: { name: 'base' } });
  await api('removeVolume', { name: 'base', query: { permanent: true } });
  /** Lets the cluster become idle, and returns the number of block objects. */
  const settle = async (ms = 5 * INTERVAL_MS) => {
    await time.pass(ms);
    while ((await api('collectionStatus')).skipped === undefined) await time.pass(INTERVAL_MS);
    expect(await countGarbage(cluster)).toBe(0);
    let objects = 0;
    for await (const batch of faults.store.list('object', () => true)) objects += batch.length;
    return objects;
  };
  expect(await settle()).toBe(1);
  return { cluster, time, faults, registry: log.registry, node, api, guest, settle };
}

it('reads and overwrites in place cause no scan, and `gc run` does', async () => {
  const { time, faults, api, guest, settle } = await setUp();
  await time.until(write(guest, BLOCK_BYTES, 1).then(() => flush(guest)));
  await settle();
  const before = await api('collectionStatus');
  const list = vi.spyOn(faults.store, 'list');
  await time.until(Promise.all([read(guest, 0), write(guest, BLOCK_BYTES, 2)]).then(() => flush(guest)));
  await time.pass(2 * INTERVAL_MS);
  expect(await api('collectionStatus')).toMatchObject({ ...before, skipped: { scans: before.skipped!.scans + 2 } });
  expect(list).not.toHaveBeenCalled();
  await api('collect');
  await time.pass(5000);
  expect((await api('collectionStatus')).cycles).toBe(before.cycles + 1);
});

it.each([
  ['an overwrite', 2, BLOCK_BYTES, 1],
  ['a discard', 0, BLOCK_BYTES, 0],
  ['a merge', 2, 4096, 1],
])('%s frees the previous block object', async (_, value, length, objects) => {
  const { time, guest, settle } = await setUp();
  await time.until(write(guest, 0, value, length));
  expect(await settle()).toBe(objects);
});

it('a block that a failed checkpoint has kept is freed later', async () => {
  const { time, faults, guest, settle } = await setUp();
  await time.until(write(guest, 0, 2, BLOCK_BYTES));
  faults.fullFor = 'everything';
  await time.pass(3 * INTERVAL_MS);
  faults.fullFor = null;
  expect(await settle()).toBe(1);
});

it('a checkpoint frees the pages that it supersedes', async () => {
  const { time, registry, node, guest, settle } = await setUp();
  await time.until(write(guest, BLOCK_BYTES, 1));
  await settle();
  const { freedObjects } = registry.collection().totals;
  await time.until(node.request('root', { id: guest.volumeId }));
  await settle();
  expect(registry.collection().totals.freedObjects).toBeGreaterThan(freedObjects);
});

longOnly(it)('a deleted object is freed when its tombstone has expired', async () => {
  const { time, node, settle } = await setUp();
  await time.until(node.gateway.request('PUT', '/photos'));
  await time.until(node.gateway.request('PUT', '/photos/cat', {}, DATA));
  expect(await settle()).toBe(2);
  await time.until(node.gateway.request('DELETE', '/photos/cat'));
  expect(await settle(TOMBSTONE_MS + 30 * 60_000)).toBe(1);
});

it('an abandoned upload is freed, and so is the block that its gateway writes after a stall', async () => {
  const { time, faults, node, settle } = await setUp();
  await time.until(node.gateway.request('PUT', '/photos'));
  await settle(3_600_000);
  const generation = await time.until(node.gateway.ask('openGeneration', {}));
  await faults.store.writeBlock(generation, 0, DATA);
  expect(await settle()).toBe(1);
  await faults.store.writeBlock(generation, 1, DATA);
  await time.until(node.gateway.ask('keepGenerations', { generations: [], released: [generation] }));
  expect(await settle()).toBe(1);
});

it('the late write of a stale owner is freed', async () => {
  const { cluster, time, faults, registry, node, guest, settle } = await setUp();
  const { id, epoch, openGenerations } = registry.byId(guest.volumeId)!;
  const appends: (() => void)[] = [];
  faults.slowJournal = { volume: id, epoch, appends };
  const writing = write(guest, BLOCK_BYTES, 1);
  await time.until(node.propose({ type: 'releaseUnclean', id, epoch }));
  await time.until(cluster.nodes.get('n1')!.data.devices.attach('disk'));
  await time.until(node.propose({ type: 'remove', id, epoch: registry.byId(id)!.epoch }));
  expect(await settle()).toBe(0);
  // Stands for a write that was delayed together with the append.
  await faults.store.writeBlock(openGenerations.at(-1)!, 1, DATA);
  faults.slowJournal = null;
  for (const append of appends) append();
  await expect(time.until(writing)).rejects.toThrow();
  expect(await settle()).toBe(0);
});
