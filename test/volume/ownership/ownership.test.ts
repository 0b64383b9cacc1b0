/** Nodes that share volumes: forwarding, handover, takeover and their failure cases. */
import { afterEach, expect, test, vi } from 'vitest';
import { BLOCK_BYTES, type Node } from '../../../chaos/sim/ownership/cluster.ts';
import { flush, read, write } from '../../../chaos/sim/ownership/io.ts';
import { ArchipelagoError, type Epoch, type Generation } from '../../../src/base/index.ts';
import type { VolumeStore } from '../../../src/blocker/index.ts';
import { IO_WRITE, type IoKind, VolumeIo } from '../../../src/volume/device.ts';
import { ATTACH, HAND_OVER, PREPARE } from '../../../src/volume/forwarding/wire.ts';
import { attach, cluster, handOver, ownedByA, startCluster, target, volumeAt, volumeId } from '../ownership-support.ts';

afterEach(() => {
  expect(cluster.internalErrors).toEqual([]);
});

test('a node that is not the owner forwards I/O', async () => {
  await ownedByA();
  const [a, b] = [await attach('a'), await attach('b')];
  await cluster.until(write(b, 0, 1));
  await cluster.until(write(a, 512, 2));
  expect(await cluster.until(read(a, 0))).toBe(1);
  expect(await cluster.until(read(b, 512))).toBe(2);
  await cluster.until(flush(b));
  await expect(cluster.until(write(b, 8 * BLOCK_BYTES - 512, 1, 1024))).rejects.toMatchObject({
    code: 'invalid-argument',
  });
});

test('every node reports the extents, even while the volume moves', async () => {
  await ownedByA();
  const [a, b] = [await attach('a'), await attach('b')];
  await cluster.until(write(b, 2 * BLOCK_BYTES + 1024, 1, 1024));
  const expected = [
    { lengthBytes: 2 * BLOCK_BYTES, allocated: false },
    { lengthBytes: BLOCK_BYTES, allocated: true },
    { lengthBytes: 5 * BLOCK_BYTES, allocated: false },
  ];
  for (const device of [a, b]) {
    expect(await cluster.until(device.extents(0, 8 * BLOCK_BYTES))).toEqual(expected);
    expect(await cluster.until(device.extents(0, 8 * BLOCK_BYTES, 2))).toEqual(expected.slice(0, 2));
  }
  // Requested during a move, and while the link is down.
  const [asked, moved] = [b.extents(0, 8 * BLOCK_BYTES), handOver('a', 'c')];
  await cluster.until(moved);
  expect(await cluster.until(asked)).toEqual(expected);
  cluster.cut('b', 'c');
  const waiting = b.extents(0, 8 * BLOCK_BYTES);
  await cluster.turns(20, 2000);
  cluster.restore('b', 'c');
  expect(await cluster.until(waiting)).toEqual(expected);
  const late = a.extents(0, 8 * BLOCK_BYTES);
  cluster.cut('a', 'c');
  await cluster.until(handOver('c', 'b'));
  expect(await cluster.until(late)).toEqual(expected);
});

test('writers on two nodes lose nothing while the volume moves back and forth', async () => {
  await ownedByA();
  const devices = [await attach('a'), await attach('b'), await attach('c')];
  let stop = false;
  let writes = 0;
  const writers = devices.map(async (device, place) => {
    const offset = place * 3 * BLOCK_BYTES - (place > 0 ? 1024 : 0);
    for (let value = 1; !stop; value = (value % 250) + 1) {
      await write(device, offset, value, 4096);
      writes++;
      const found = await read(device, offset, 4096);
      if (found !== value) throw new Error(`${found} where ${value} was written`);
      if (value % 10 === 0) await flush(device);
    }
  });
  const nodes = ['a', 'b', 'c', 'a', 'c', 'b', 'a'];
  for (let i = 1; i < nodes.length; i++) {
    await cluster.turns(30);
    await cluster.until(handOver(nodes[i - 1] as string, nodes[i] as string));
    expect(cluster.record('v').owner?.node).toBe(nodes[i]);
  }
  stop = true;
  await cluster.until(Promise.all(writers));
  expect(writes).toBeGreaterThan(100);
});

test("a handover to a node without the volume's record is rejected, and the owner continues", async () => {
  startCluster(['a', 'b']);
  cluster.node('b').behind = [];
  const { id } = cluster.create('v', 8);
  await cluster.until(cluster.node('a').volumes.own(id));
  const a = await attach('a');
  await expect(cluster.until(handOver('a', 'b'))).rejects.toMatchObject({ code: 'unavailable' });
  await cluster.until(write(a, 0, 7));
  expect(cluster.record('v').owner?.node).toBe('a');
});

test('the previous owner forwards at once, even if the new owner sees the handover later', async () => {
  await ownedByA();
  const a = await attach('a');
  await cluster.until(write(a, 0, 1));
  const behind: (() => void)[] = [];
  cluster.node('b').behind = behind;
  void handOver('a', 'b');
  await cluster.turns(50);
  const io = write(a, 0, 2);
  await cluster.turns(20);
  expect(cluster.record('v').owner?.node).toBe('b');
  cluster.node('b').behind = null;
  for (const see of behind) see();
  // The clock is stopped, so a delayed retry would never run.
  await cluster.turns(50);
  await io;
  expect(cluster.link('a', 'b').sent.get(ATTACH)).toBe(1);
  expect(await cluster.until(read(a, 0))).toBe(2);
});

test('a handover waits for a link that comes up a little later', async () => {
  await ownedByA();
  const a = await attach('a');
  cluster.cut('a', 'b');
  const moved = handOver('a', 'b');
  await cluster.turns(30, 4000);
  await cluster.until(write(a, 0, 1));
  cluster.restore('a', 'b');
  await cluster.until(moved);
  expect(cluster.record('v').owner?.node).toBe('b');
  expect(await cluster.until(read(a, 0))).toBe(1);
});

test('a handover whose message was lost with the link fails with a clear error', async () => {
  await ownedByA();
  const a = await attach('a');
  cluster.link('a', 'b').slow = [];
  const moved = expect(handOver('a', 'b')).rejects.toMatchObject({ code: 'unavailable' });
  await cluster.turns(50);
  expect(cluster.link('a', 'b').sent.get(PREPARE)).toBe(1);
  cluster.cut('a', 'b');
  await cluster.until(moved);
  await cluster.until(write(a, 0, 1));
  expect(cluster.record('v').owner?.node).toBe('a');
});

test('the next owner receives objects unsynced during the preparation, but none from an earlier attempt', async () => {
  await ownedByA();
  const a = await attach('a');
  for (const block of [0, 1]) await cluster.until(write(a, block * BLOCK_BYTES, 1));
  const [there, back] = [cluster.link('a', 'b'), cluster.link('b', 'a')];
  there.slow = [];
  const first = handOver('a', 'b');
  await cluster.turns(50);
  back.slow = [];
  there.deliver();
  await cluster.turns(50, 5000);
  await expect(first).rejects.toMatchObject({ code: 'unavailable' });
  back.slow = null;
  await cluster.until(flush(a));
  const second = handOver('a', 'b');
  await cluster.turns(50);
  await cluster.until(write(a, 2 * BLOCK_BYTES, 1));
  for (let step = 0; step < 6; step++) {
    there.deliver();
    await cluster.turns(20, 100);
    if (step === 0) await cluster.until(write(a, 3 * BLOCK_BYTES, 1));
  }
  there.slow = null;
  await cluster.until(second);
  const { served } = volumeAt('b');
  expect(new Set(served?.map.store.unsynced().map(({ index }) => index))).toEqual(new Set([2, 3]));
});

// Counterexample: the sync fails after the handover. The next owner's sync succeeds, although the page cache has
// dropped the data.
test('a handover waits for a sync in flight, and fails if the sync does', async () => {
  await ownedByA();
  const a = await attach('a');
  await cluster.until(write(a, 0, 1));
  const { store } = cluster.node('a');
  [store.atOnce, store.holding] = [0, 1];
  // Like the sync of a merge, for which no client waits.
  const synced = expect(volumeAt('a').served?.map.flush()).rejects.toMatchObject({ code: 'io-error' });
  const moved = expect(handOver('a', 'b')).rejects.toMatchObject({ code: 'io-error' });
  await cluster.turns(200, 1000);
  expect(store.heldOperations).toBe(1);
  expect(cluster.record('v').owner?.node).toBe('a');
  store.faults.syncError = 1;
  store.land();
  await cluster.until(Promise.all([synced, moved]));
  store.faults.syncError = 0;
  await cluster.until(write(a, 0, 2));
  expect(cluster.record('v').epoch).toBe(2);
});

test('the store syncs what it cannot pass on, and a failure of that sync ends the handover', async () => {
  await ownedByA();
  const { served } = volumeAt('a');
  const steps: unknown[] = [];
  const record = (step: string) => steps.push([step, cluster.link('a', 'b').sent.has(PREPARE), served?.admits]);
  const seal = async () => {
    record('seal');
    throw new ArchipelagoError('io-error', 'syncing failed');
  };
  Object.assign(served?.map.store ?? {}, {
    prepareHandOver: async () => record('prepare'),
    watchUnsynced: () => ({ take: () => [], seal, close: () => steps.push('close') }),
  });
  await cluster.until(expect(handOver('a', 'b')).rejects.toMatchObject({ code: 'io-error' }));
  expect(steps).toEqual([['prepare', true, true], ['seal', true, false], 'close']);
  expect(cluster.record('v').owner?.node).toBe('a');
});

test.each([true, false])(
  'the owner syncs in the pause unless the next one holds all objects: %s',
  async (isComplete) => {
    await ownedByA();
    Object.assign(cluster.node('b').store, { hold: () => ({ isComplete, release: () => undefined }) });
    const { served } = volumeAt('a');
    const store = served?.map.store as VolumeStore;
    const sync = store.sync.bind(store);
    store.watchUnsynced = () => ({ take: () => [{ generation: 1 as Generation, index: 0 }], close: () => undefined });
    const ownersAtSync: unknown[] = [];
    store.sync = async () => {
      await sync();
      if (served?.admits === false) ownersAtSync.push(cluster.record('v').owner?.node);
    };
    await cluster.until(handOver('a', 'b'));
    expect(ownersAtSync).toEqual(isComplete ? [] : ['a']);
    expect(cluster.record('v').owner?.node).toBe('b');
  },
);

// Counterexample: the next owner has restarted since the preparation, and has lost the list of unsynced objects.
test('a handover fails if its final message is rejected', async () => {
  await ownedByA();
  const a = await attach('a');
  await cluster.until(write(a, 0, 1));
  const link = cluster.link('a', 'b');
  link.slow = [];
  const moved = expect(handOver('a', 'b')).rejects.toMatchObject({ code: 'unavailable' });
  while (!link.sent.has(HAND_OVER)) {
    link.deliver();
    await cluster.turns(5, 5);
  }
  volumeAt('b').preparations.forget((cluster.record('v').epoch + 1) as Epoch);
  link.deliver();
  link.slow = null;
  await cluster.until(moved);
  expect(cluster.record('v').owner?.node).toBe('a');
  await cluster.until(write(a, 0, 2));
});

// Counterexample: a checkpoint of the previous owner has written pages that no header references. The next owner writes
// other pages with the same ids.
test("the next owner continues the previous owner's page sequence", async () => {
  await ownedByA();
  Object.defineProperty(volumeAt('a').served?.map, 'pageSequence', { value: 1000 });
  await cluster.until(handOver('a', 'b'));
  expect(volumeAt('b').served?.map.pageSequence).toBe(1000);
});

test('an owner releases the volume after a failed sync, and the next owner takes it over', async () => {
  await ownedByA();
  const [a, b] = [await attach('a'), await attach('b')];
  await cluster.until(write(a, 0, 1));
  await cluster.until(flush(a));
  await cluster.until(write(b, 512, 2));
  const failing = volumeAt('a').served?.map;
  if (failing === undefined) throw new Error('a serves the volume');
  const generation = failing.naming;
  failing.store.sync = () => Promise.reject(new ArchipelagoError('io-error', 'the disk is gone'));
  const before = cluster.record('v');
  // The durable state is unknown, so the client gets an error and this owner writes nothing more.
  await expect(cluster.until(flush(b))).rejects.toMatchObject({ code: 'io-error' });
  expect(failing.failed).toMatchObject({ code: 'io-error' });
  await cluster.until(write(b, 1024, 3));
  await cluster.until(write(a, 1536, 4));
  await cluster.until(flush(b));
  const { owner, epoch } = cluster.record('v');
  expect(epoch).toBe(before.epoch + 1);
  const next = volumeAt(owner?.node ?? '').served?.map;
  expect(next).not.toBe(failing);
  expect(next?.naming).toBeGreaterThan(generation);
  for (const device of [a, b]) {
    for (const [offset, value] of [
      [0, 1],
      [512, 2],
      [1024, 3],
      [1536, 4],
    ] as const)
      expect(await cluster.until(read(device, offset))).toBe(value);
  }
  expect((await cluster.until(cluster.node(owner?.node ?? '').volumes.check(volumeId()))).problems).toEqual([]);
});

test('I/O forwarded to an owner whose sync has failed waits for the next owner', async () => {
  await ownedByA();
  const b = await attach('b');
  await cluster.until(write(b, 0, 1));
  const a = cluster.node('a');
  const failing = volumeAt('a').served?.map;
  if (failing === undefined) throw new Error('a serves the volume');
  failing.store.sync = () => Promise.reject(new ArchipelagoError('io-error', 'the disk is gone'));
  // The registry is slow to apply the owner's next command.
  const held: (() => void)[] = [];
  a.heldProposals = held;
  await expect(cluster.until(flush(b))).rejects.toMatchObject({ code: 'io-error' });
  const later = Promise.all([write(b, BLOCK_BYTES, 2), flush(b), read(b, 0), b.extents(0, BLOCK_BYTES)]);
  later.catch(() => undefined); // checked below
  await cluster.turns(100, 1000);
  expect(held).toHaveLength(1);
  for (const commit of held.splice(0)) commit();
  a.heldProposals = null;
  expect((await cluster.until(later))[2]).toBe(1);
  expect(await cluster.until(read(b, BLOCK_BYTES))).toBe(2);
});

test('I/O waits while the outcome of a handover is unknown, and then continues', async () => {
  await ownedByA();
  const [a, b] = [await attach('a'), await attach('b')];
  await cluster.until(write(a, 0, 1));
  const held: (() => void)[] = [];
  cluster.node('a').heldProposals = held;
  const moved = handOver('a', 'b');
  await cluster.turns(50, 5000);
  let answered = false;
  const io = write(a, 0, 2).then(() => {
    answered = true;
  });
  // An attach from a third node does not make the owner loop either.
  const c = cluster.node('c').volumes.attach('v');
  await cluster.turns(50, 5000);
  expect(answered).toBe(false);
  for (const commit of held.splice(0)) commit();
  cluster.node('a').heldProposals = null;
  await cluster.until(moved);
  await cluster.until(io);
  expect(await cluster.until(read(b, 0))).toBe(2);
  expect(await cluster.until(read(await cluster.until(c), 0))).toBe(2);
});

test('the state of a rejected handover is ignored in the following failover', async () => {
  await ownedByA();
  const [a, b] = [await attach('a'), await attach('b')];
  await cluster.until(write(a, 0, 1));
  const stale = { name: 'b', livenessEpoch: (target('b').livenessEpoch + 1) as Node['livenessEpoch'] };
  await expect(cluster.until(cluster.node('a').volumes.handOver(volumeId(), stale))).rejects.toMatchObject({
    code: 'stale-epoch',
  });
  for (let block = 0; block < 8; block++) await cluster.until(write(a, block * BLOCK_BYTES, 2));
  await cluster.until(cluster.node('a').volumes.check(volumeId()));
  await cluster.until(write(a, 0, 3));
  await cluster.until(flush(a));
  cluster.kill('a');
  cluster.voidOwnerships('a');
  await cluster.until(write(b, BLOCK_BYTES, 4));
  const check = await cluster.until(cluster.node('b').volumes.check(volumeId()));
  expect(check.problems).toEqual([]);
  const names = [...cluster.disk.objects.keys()];
  expect(names.filter((name) => name.endsWith('/1')).length).toBeGreaterThan(0);
  expect(await cluster.until(read(b, 0))).toBe(3);
  expect(await cluster.until(read(b, BLOCK_BYTES))).toBe(4);
});

test('a first attempt never overwrites a write that followed its retry', async () => {
  await ownedByA();
  const b = await attach('b');
  await cluster.until(write(b, 0, 1));
  const { store } = cluster.node('a');
  store.atOnce = 0;
  const first = write(b, 0, 2);
  // It reaches the owner's store and stays there.
  for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
  expect(store.busy).toBe(true);
  cluster.cut('a', 'b');
  cluster.restore('a', 'b');
  const second = first.then(() => write(b, 0, 3));
  await cluster.until(second);
  await cluster.turns(100);
  expect(await cluster.until(read(b, 0))).toBe(3);
});

class KilledClientsWrite extends VolumeIo {
  override kind: IoKind = IO_WRITE;
  override length = 512;
  override data = new Uint8Array(512).fill(2);
  ended: ArchipelagoError | null | undefined;

  override done(error: ArchipelagoError | null): void {
    this.ended = error;
  }

  override isAbandoned(): boolean {
    return true;
  }
}

test('an abandoned write is not started once its guest may have restarted elsewhere', async () => {
  await ownedByA();
  const [a, b] = [await attach('a'), await attach('b')];
  await cluster.until(write(b, 0, 1));
  cluster.cut('a', 'b');
  const left = new KilledClientsWrite();
  b.submit(left);
  await cluster.turns(50, 1000);
  expect(left.ended).toBe(undefined);
  await cluster.until(write(a, 0, 3));
  cluster.restore('a', 'b');
  await cluster.turns(200, 5000);
  expect(left.ended).toMatchObject({ code: 'unavailable' });
  expect(await cluster.until(read(a, 0))).toBe(3);
  // It blocks no other I/O, and its sequence number blocks no later change.
  await cluster.until(write(b, 0, 4));
  expect(await cluster.until(read(a, 0))).toBe(4);
});

test('an abandoned write is not sent if it is queued in an open session', async () => {
  await ownedByA();
  const b = await attach('b');
  Object.assign(cluster.link('b', 'a'), { maxRequests: 1 });
  const first = write(b, 0, 1);
  const left = new KilledClientsWrite();
  b.submit(left);
  await cluster.until(first);
  // This I/O is queued behind it, so the abandoned write has been dequeued.
  expect(await cluster.until(read(b, 0))).toBe(1);
  expect(left.ended).toMatchObject({ code: 'unavailable' });
});

test('a crash of the owner loses no acknowledged write', async () => {
  await ownedByA();
  const b = await attach('b');
  for (let block = 0; block < 8; block++) await cluster.until(write(b, block * BLOCK_BYTES, 10 + block, 2048));
  const underWay = write(b, 0, 99, 2048);
  await cluster.turns(1);
  cluster.kill('a');
  await cluster.turns(20, 1000);
  cluster.voidOwnerships('a');
  await cluster.until(underWay);
  expect(cluster.record('v').owner?.node).toBe('b');
  expect(await cluster.until(read(b, 0, 2048))).toBe(99);
  for (let block = 1; block < 8; block++)
    expect(await cluster.until(read(b, block * BLOCK_BYTES, 2048))).toBe(10 + block);
});

test('an owner that loses its lease and volume during a snapshot releases its held I/O', async () => {
  await ownedByA();
  const [a] = [await attach('a'), await attach('b')];
  await cluster.until(write(a, 0, 1));
  const node = cluster.node('a');
  Object.assign(node.lease, { deadlineMs: 0 });
  const io = write(a, 0, 2);
  const snapshot = node.volumes.snapshot(volumeId(), 's').catch((error: { code: string }) => error.code);
  await cluster.turns(50);
  cluster.voidOwnerships('a');
  await cluster.until(cluster.node('b').volumes.own(volumeId()));
  await cluster.until(io);
  expect(await cluster.until(snapshot)).toBe('stale-epoch');
  expect(await cluster.until(read(a, 0))).toBe(2);
});

test('a snapshot by name uses the volume that has the name now', async () => {
  await ownedByA();
  const { volumes } = cluster.node('a');
  const id = volumeId();
  cluster.apply({ type: 'rename', id, name: 'w' });
  await expect(cluster.until(volumes.snapshot(id, 's', 'v'))).rejects.toMatchObject({ code: 'stale-epoch' });
  // GC would wait for it forever.
  expect(cluster.record('w').reservation).toBeNull();
  expect((await cluster.until(volumes.snapshot(id, 's', 'w'))).name).toBe('s');
});

test('queued maintenance is rejected if the volume is lost first', async () => {
  await ownedByA();
  const held: (() => void)[] = [];
  cluster.node('a').heldProposals = held;
  const snapshot = cluster
    .node('a')
    .volumes.snapshot(volumeId(), 's')
    .catch((error: { code: string }) => error.code);
  await cluster.turns(10);
  cluster.node('a').heldProposals = null;
  for (const commit of held.splice(0)) commit();
  cluster.voidOwnerships('a');
  cluster.node('a').store.atOnce = 1;
  expect(await cluster.until(snapshot)).toBe('stale-epoch');
});

test('I/O that an old session returns after the volume has moved here is served locally', async () => {
  await ownedByA();
  const b = await attach('b');
  await cluster.until(write(b, 0, 1));
  // The response is delayed for a long time. Meanwhile a dies, and b does not detect that.
  cluster.link('a', 'b').slow = [];
  const io = write(b, 0, 2);
  await cluster.turns(20);
  cluster.voidOwnerships('a');
  await cluster.until(cluster.node('b').volumes.own(volumeId()));
  const later = write(b, 512, 3);
  await cluster.until(later);
  cluster.cut('a', 'b');
  await cluster.until(io, 2000);
  expect(await cluster.until(read(b, 0))).toBe(2);
});

test('a node retries a rejected attach with backoff', async () => {
  await ownedByA();
  cluster.node('b').behind = [];
  await cluster.until(cluster.node('a').volumes.release(volumeId()));
  await cluster.until(cluster.node('c').volumes.own(volumeId()));
  const link = cluster.link('b', 'a');
  const attached = cluster.node('b').volumes.attach('v');
  await cluster.turns(400, 2000);
  expect(link.sent.get(ATTACH) ?? 0).toBeGreaterThan(2);
  expect(link.sent.get(ATTACH) ?? 0).toBeLessThan(20);
  const seen = cluster.node('b').behind ?? [];
  cluster.node('b').behind = null;
  for (const see of seen) see();
  const device = await cluster.until(attached);
  await cluster.until(write(device, 0, 5));
});

test('shrunk space reads as zeros after the volume grows again', async () => {
  await ownedByA();
  const [a, b] = [await attach('a'), await attach('b')];
  for (let block = 0; block < 8; block++) await cluster.until(write(b, block * BLOCK_BYTES, 9, BLOCK_BYTES));
  await cluster.until(cluster.node('a').volumes.snapshot(volumeId(), 's'));
  await cluster.until(write(b, 2 * BLOCK_BYTES, 8, 4096));
  const { volumes } = cluster.node('a');
  await expect(
    cluster.until(volumes.resize(volumeId(), { sizeBytes: 2 * BLOCK_BYTES + 3072, shrink: false, force: true })),
  ).rejects.toMatchObject({
    code: 'conflict',
  });
  const pastEnd = write(b, 7 * BLOCK_BYTES, 1).catch((error: { code: string }) => error.code);
  await cluster.until(pastEnd);
  await cluster.until(volumes.resize(volumeId(), { sizeBytes: 2 * BLOCK_BYTES + 3072, shrink: true, force: true }));
  await expect(cluster.until(write(b, 3 * BLOCK_BYTES, 1))).rejects.toMatchObject({ code: 'invalid-argument' });
  await cluster.until(volumes.resize(volumeId(), { sizeBytes: 8 * BLOCK_BYTES, shrink: false, force: false }));
  for (const device of [a, b]) {
    expect(await cluster.until(read(device, BLOCK_BYTES, BLOCK_BYTES))).toBe(9);
    expect(await cluster.until(read(device, 2 * BLOCK_BYTES, 3072))).toBe(8);
    expect(await cluster.until(read(device, 2 * BLOCK_BYTES + 3072, BLOCK_BYTES - 3072))).toBe(0);
    expect(await cluster.until(read(device, 5 * BLOCK_BYTES, BLOCK_BYTES))).toBe(0);
  }
  const snapshot = await cluster.until(cluster.node('c').volumes.attach('s'));
  expect(await cluster.until(read(snapshot, 5 * BLOCK_BYTES, BLOCK_BYTES))).toBe(9);
});

test('shrunk space left on a full store is dropped once there is free space', async () => {
  await ownedByA();
  const a = await attach('a');
  for (let block = 0; block < 8; block++) await cluster.until(write(a, block * BLOCK_BYTES, 9, 4096));
  const { volumes, store } = cluster.node('a');
  store.faults.noSpace = 1;
  await cluster.until(volumes.resize(volumeId(), { sizeBytes: BLOCK_BYTES, shrink: true, force: true }));
  expect(cluster.record('v').zeroFromBytes).toBe(BLOCK_BYTES);
  expect(await cluster.until(read(a, 0, 4096))).toBe(9);
  cluster.kill('a');
  cluster.voidOwnerships('a');
  cluster.node('b').store.faults.noSpace = 0.9;
  const attached = cluster.node('b').volumes.attach('v');
  await cluster.turns(200, 3000);
  cluster.node('b').store.faults.noSpace = 0;
  const b = await cluster.until(attached);
  await cluster.turns(200, 5000);
  expect(cluster.record('v').zeroFromBytes).toBe(null);
  await cluster.until(
    cluster.node('b').volumes.resize(volumeId(), { sizeBytes: 8 * BLOCK_BYTES, shrink: false, force: false }),
  );
  expect(await cluster.until(read(b, 0, 4096))).toBe(9);
  expect(await cluster.until(read(b, 4 * BLOCK_BYTES, BLOCK_BYTES))).toBe(0);
});

test.each([
  ['leaves its log to the scoped GC cycle', false, 1],
  ['loses its log if it is from release 0.1.0', true, 0],
])('a volume is removed only without attached clients, fails later I/O at once, and %s', async (_, isOld, logs) => {
  startCluster(['a', 'b', 'c'], { beforeUpgrade: (old) => isOld && old.create('v', 8) });
  if (!isOld) cluster.create('v', 8);
  await cluster.until(cluster.node('a').volumes.own(volumeId()));
  const b = await attach('b');
  const { volumes } = cluster.node('a');
  await expect(cluster.until(volumes.removeVolume(volumeId()))).rejects.toMatchObject({ code: 'in-use' });
  await cluster.until(read(b, 0));
  await b.close();
  await cluster.turns(20);
  const a = await attach('a');
  const id = volumeId();
  await expect(cluster.until(volumes.removeVolume(id))).rejects.toMatchObject({ code: 'in-use' });
  await a.close();
  await cluster.until(volumes.removeVolume(id));
  expect(cluster.disk.logs.size).toBe(logs);
  await expect(cluster.until(write(a, 0, 1))).rejects.toMatchObject({ code: 'not-found' });
});

test('an owner that gives up a failed volume does not acknowledge the writes in flight', async () => {
  await ownedByA();
  const [a, b] = [await attach('a'), await attach('b')];
  await cluster.until(write(a, 0, 1));
  const { store } = cluster.node('a');
  store.holding = 1;
  let isAcknowledged = false;
  const inFlight = write(a, 0, 2).then(() => {
    isAcknowledged = true;
  });
  await cluster.turns(20);
  // A has a lease, and applies its own release only after B has taken the volume over.
  const behind: (() => void)[] = [];
  cluster.node('a').behind = behind;
  const { map } = volumeAt('a').served!;
  map['journal']['fail'](new ArchipelagoError('io-error', 'the journal has failed'));
  await expect(cluster.until(flush(a))).rejects.toMatchObject({ code: 'io-error' });
  await cluster.turns(50);
  expect(cluster.record('v').owner?.node).toBe('b');
  expect(await cluster.until(read(b, 0))).toBe(1);
  store.land();
  await cluster.turns(50);
  expect(isAcknowledged).toBe(false);
  cluster.node('a').behind = null;
  for (const apply of behind) apply();
  await cluster.until(inFlight);
  expect(await cluster.until(read(b, 0))).toBe(2);
});

test('a new session starts only when the I/O of the previous one has completed', async () => {
  await ownedByA();
  const b = await attach('b');
  await cluster.until(write(await attach('a'), 0, 1));
  const served = volumeAt('a').served!;
  const submit = vi.spyOn(served, 'submit').mockImplementationOnce(() => undefined);
  const first = write(b, 0, 2);
  await cluster.turns(20);
  cluster.cut('a', 'b');
  cluster.restore('a', 'b');
  const second = write(b, BLOCK_BYTES, 3);
  await cluster.turns(50, 500);
  expect(submit).toHaveBeenCalledOnce();
  served.submit(submit.mock.lastCall![0]);
  await cluster.until(Promise.all([first, second]));
});

test('a volume is not handed over unless the end of its log is recorded', async () => {
  await ownedByA();
  vi.spyOn(volumeAt('a').served!.map, 'recordEnd').mockRejectedValue(new ArchipelagoError('timeout', 'no quorum'));
  await expect(cluster.until(handOver('a', 'b'))).rejects.toThrow('no quorum');
  expect(cluster.record('v').owner?.node).toBe('a');
});
