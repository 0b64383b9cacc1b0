/** The owner of the object index on a store whose free space the test sets. */
import { expect, it } from 'vitest';
import type { Generation } from '../../../src/base/index.ts';
import type { NodeStore } from '../../../src/blocker/index.ts';
import { UploadGate } from '../../../src/blocker/upload-gate.ts';
import { BlockIdAllocator } from '../../../src/objects/data/block-ids.ts';
import { openEncryptedMemoryStore } from '../../support/encrypted-store.ts';
import { CONTAINER, OwnerCluster } from '../owner-cluster.ts';
import { settle, stateOf } from '../support.ts';

const MIB = 2 ** 20;
const LARGE = { 'x-object-meta-large': 'x'.repeat(250) };

async function setUp(journalLimitBytes = Number.POSITIVE_INFINITY, store?: NodeStore) {
  const cluster = new OwnerCluster(store);
  const space = { spareBytes: 10 * MIB, reservedBytes: 0 };
  const uploads = new UploadGate({
    measure: async () => ({ usedBytes: 0, spareBytes: space.spareBytes }),
    lagMs: 0,
    clock: cluster.clock,
  });
  const reserveForIndex = async (bytes: number) => void Object.assign(space, { reservedBytes: bytes });
  Object.assign(cluster.store, { uploads, indexReserve: { journalLimitBytes, reserveForIndex } });
  const node = cluster.start('a');
  await node.createContainer();
  /** The call that `gc run --now` sends to the owner. */
  const purge = async ({ owner } = node) => {
    const purged = owner.handle('giveUpGraves', {});
    // The caller gets the outcome below.
    purged.catch(() => undefined);
    await settle();
    cluster.clock.advance(2000);
    return stateOf(purged);
  };
  return { cluster, space, uploads, node, purge };
}

it('refuses changes that make the index grow, and accepts all others', async () => {
  const { cluster, space, node } = await setUp();
  const { owner } = node;
  const stored = await node.put('one', { headers: LARGE });
  await node.put('two');
  await owner.handle('changeContainer', { ...CONTAINER, headers: { 'x-container-read': '.r:*' }, mayCreate: false });
  space.spareBytes = -1;
  const change = {
    ...CONTAINER,
    name: 'one',
    upload: stored.upload,
    contentType: null,
    deleteAt: null,
    conditions: {},
  };
  const next = await node.upload('new', { size: 0, blocks: [] });
  for (const refused of [
    () => owner.handle('commit', next),
    () => owner.handle('copy', { ...next, from: { ...CONTAINER, name: 'one' }, fromConditions: {}, isFresh: false }),
    () => owner.handle('copySnapshot', { ...next, snapshotId: cluster.snapshot() }),
    () => owner.handle('changeObject', { ...change, headers: { ...LARGE, 'x-object-meta-more': 'x' } }),
    () =>
      owner.handle('changeContainer', { ...CONTAINER, headers: { 'x-container-meta-more': 'x' }, mayCreate: false }),
    () => owner.handle('changeAccount', { account: CONTAINER.account, headers: { 'x-account-meta-more': 'x' } }),
    () => node.createContainer('other'),
  ]) {
    await expect(refused()).rejects.toMatchObject({ code: 'no-space' });
  }
  expect([await node.stat('new'), cluster.keptSnapshots()]).toEqual([null, []]);

  expect(await owner.handle('commit', stored), 'a retry of what was stored').toMatchObject({ etag: stored.etag });
  expect(await owner.handle('changeObject', { ...change, headers: {} })).toMatchObject({ etag: stored.etag });
  expect(
    await owner.handle('changeContainer', { ...CONTAINER, headers: { 'x-container-read': '' }, mayCreate: true }),
  ).toEqual({ isNew: false });
  const doomed = ['one', 'two', null].map((name) => ({ container: CONTAINER.container, name }));
  expect(await owner.handle('removeAll', { account: CONTAINER.account, doomed })).toEqual([null, null, null]);
});

it('checkpoints a long journal early, requests garbage collection, and reserves space for the pages', async () => {
  const { cluster, space, node } = await setUp(20_000);
  const commands: string[] = [];
  const apply = cluster.apply.bind(cluster);
  cluster.apply = (command) => {
    commands.push(command.type);
    return apply(command);
  };
  for (let number = 0; number < 400; number++) await node.put(`object ${number}`, { headers: LARGE });
  await settle();
  const log = await cluster.store.readLog(cluster.record.id);
  expect(log?.segments.reduce((sum, { bytes }) => sum + bytes.byteLength, 0)).toBeLessThan(30_000);
  expect(commands).toContain('requestCollection');
  expect(space.reservedBytes).toBeGreaterThan(400 * 250);
});

it('reserves one more block of the file system for each sealed page', async () => {
  const reserveOfNextOwner = async (store?: NodeStore) => {
    const { cluster, space, node } = await setUp(undefined, store);
    for (let number = 0; number < 400; number++) await node.put(`object ${number}`, { headers: LARGE });
    await node.owner.release();
    await cluster.start('b').stat('object 0');
    await settle();
    return space.reservedBytes;
  };
  expect((await reserveOfNextOwner(openEncryptedMemoryStore())) / (await reserveOfNextOwner())).toBe(36 / 32);
});

it('lets garbage collection run when the checkpoint finds no space, and completes it the next time', async () => {
  const { cluster, node, purge } = await setUp();
  node.calls.fail('writePage', 'no-space');
  expect(await purge()).toBe('resolved');
  const before = await cluster.store.readHeader(cluster.record.id);
  expect(await purge()).toBe('resolved');
  expect(await cluster.store.readHeader(cluster.record.id)).not.toEqual(before);
});

it('does not wait a minute for the generations of a dead owner', async () => {
  const { cluster, node, purge } = await setUp();
  const [dead, living] = [await node.upload('dead'), await node.upload('living')];
  cluster.expire(node);
  const next = cluster.start('b');
  expect(await purge(next)).toBe('unavailable');
  await next.owner.handle('keepGenerations', { generations: [living.generation], released: [] });
  await cluster.run(10_000);
  expect(await purge(next)).toBe('resolved');
  expect(await next.owner.handle('commit', dead)).toEqual({ refused: 'closed' });
  expect(await next.owner.handle('commit', living)).toMatchObject({ etag: living.etag });
});

it('releases the shared generation of small uploads as soon as space is scarce', async () => {
  const { cluster, space, uploads } = await setUp();
  const released: Generation[] = [];
  const names = new BlockIdAllocator(
    { take: async () => 7 as Generation, release: (generation) => released.push(generation) },
    cluster.clock,
    uploads,
  );
  space.spareBytes = 2 ** 40;
  (await names.take(1)).end(false);
  await cluster.run(2000);
  expect(released).toEqual([]);
  space.spareBytes = MIB;
  await cluster.run(2000);
  expect(released).toEqual([7]);
});
