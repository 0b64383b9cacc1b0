/** Whole-volume operations while the store fails: none reports success while a power failure could undo it. */
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { BLOCK_BYTES } from '../../chaos/sim/ownership/cluster.ts';
import { read, write } from '../../chaos/sim/ownership/io.ts';
import { SimObject } from '../../chaos/sim/volume/object.ts';
import { ArchipelagoError } from '../../src/base/index.ts';
import { MISSING, PagedTree } from '../../src/mapper/index.ts';
import type { Device } from '../../src/volume/device.ts';
import { attach, cluster, ownedByA, volumeId } from './ownership-support.ts';

let a: Device;

beforeEach(async () => {
  await ownedByA();
  a = await attach('a');
  for (let block = 0; block < 8; block++) await cluster.until(write(a, block * BLOCK_BYTES, 9, 4096));
});

afterEach(() => {
  expect(cluster.internalErrors).toEqual([]);
});

// Counterexample: the power fails, the dropped blocks are back, and the volume is grown over them.
test('a shrink is not finished before it is durable', async () => {
  const { volumes, store } = cluster.node('a');
  store.faults.syncError = 1;
  await cluster.until(volumes.resize(volumeId(), { sizeBytes: BLOCK_BYTES, shrink: true, force: true }));
  expect(cluster.record('v').zeroFromBytes).toBe(BLOCK_BYTES);
});

// Counterexample: the power fails, and the snapshot's map is lost.
test('a snapshot whose map could not be made durable is not registered', async () => {
  const { volumes, store } = cluster.node('a');
  store.faults.syncError = 1;
  await expect(cluster.until(volumes.snapshot(volumeId(), 's'))).rejects.toMatchObject({ code: 'io-error' });
  expect([...cluster.registry.volumes()].map(({ name }) => name)).toEqual(['v']);
});

test('a snapshot does not change, although its blocks were open for writing', async () => {
  await cluster.until(cluster.node('a').volumes.snapshot(volumeId(), 's'));
  await cluster.until(write(a, 0, 1));
  const snapshot = await cluster.until(cluster.node('a').volumes.attach('s'));
  expect(await cluster.until(read(snapshot, 0))).toBe(9);
});

// Counterexample: the previous owner no longer syncs a released volume, and the next owner has no list of its unsynced
// objects.
test('a release makes everything durable, including writes during its checkpoint', async () => {
  const { volumes, store } = cluster.node('a');
  store.atOnce = 0;
  const released = volumes.release(volumeId());
  // The checkpoint's page, then its sync.
  for (let operation = 0; operation < 2; operation++) {
    store.land();
    store.holding = 1;
    await cluster.turns(10);
    expect(store.heldOperations).toBe(1);
  }
  await cluster.until(write(a, 0, 1));
  await a.close();
  store.land();
  await cluster.until(released);
  expect(cluster.record('v')).toMatchObject({ owner: null, clean: true });
  expect([...cluster.disk.objects.values()].filter(({ isDirty }) => isDirty)).toEqual([]);
});

test('a shrink is rejected while clients are attached on any node, unless it is forced', async () => {
  const { volumes } = cluster.node('a');
  const shrink = { sizeBytes: BLOCK_BYTES, shrink: true, force: false };
  await expect(cluster.until(volumes.resize(volumeId(), shrink))).rejects.toMatchObject({ code: 'in-use' });
  const b = await attach('b');
  await a.close();
  await expect(cluster.until(volumes.resize(volumeId(), shrink))).rejects.toMatchObject({ code: 'in-use' });
  await cluster.until(volumes.resize(volumeId(), { ...shrink, sizeBytes: cluster.record('v').sizeBytes }));
  await cluster.until(volumes.resize(volumeId(), { ...shrink, force: true }));
  await b.close();
  expect(cluster.record('v').sizeBytes).toBe(BLOCK_BYTES);
});

test('a rejected removal deletes nothing', async () => {
  await expect(cluster.until(cluster.node('a').volumes.removeVolume(volumeId()))).rejects.toMatchObject({
    code: 'in-use',
  });
  cluster.kill('a');
  cluster.voidOwnerships('a');
  expect(await cluster.until(read(await attach('b'), 0))).toBe(9);
});

/**
 * Node b has taken the volume over from a, which may still be writing. Fencing fails until the returned function is
 * called.
 */
async function takenOverWithoutFencing(): Promise<() => void> {
  const claim = vi.spyOn(SimObject.prototype, 'fence').mockImplementation((waiter) => {
    queueMicrotask(() => waiter.storeDone(new ArchipelagoError('no-space', 'simulated: no space for a copy')));
    return false;
  });
  onTestFinished(() => claim.mockRestore());
  cluster.expire('a');
  await cluster.until(cluster.node('b').volumes.own(volumeId()));
  return () => claim.mockRestore();
}

// Counterexample: the previous owner's writes in flight change the snapshot.
test('a snapshot is not taken while blocks cannot be fenced', async () => {
  const thereIsSpace = await takenOverWithoutFencing();
  const { volumes } = cluster.node('b');
  await expect(cluster.until(volumes.snapshot(volumeId(), 's'))).rejects.toMatchObject({ code: 'no-space' });
  expect([...cluster.registry.volumes()].map(({ name }) => name)).toEqual(['v']);
  thereIsSpace();
  expect(await cluster.until(volumes.snapshot(volumeId(), 's'))).toMatchObject({ name: 's' });
});

// Counterexample: the rest of the last block is not zeroed, and old data is back when the volume is grown.
test('a shrink is not finished while its last block cannot be fenced', async () => {
  const thereIsSpace = await takenOverWithoutFencing();
  const { volumes } = cluster.node('b');
  const sizeBytes = BLOCK_BYTES + 512;
  await cluster.until(volumes.resize(volumeId(), { sizeBytes, shrink: true, force: true }));
  expect(cluster.record('v').zeroFromBytes).toBe(sizeBytes);
  thereIsSpace();
  await cluster.until(volumes.resize(volumeId(), { sizeBytes: 8 * BLOCK_BYTES, shrink: false, force: false }));
  const b = await attach('b');
  expect(await cluster.until(read(b, BLOCK_BYTES))).toBe(9);
  expect(await cluster.until(read(b, sizeBytes, BLOCK_BYTES))).toBe(0);
});

// Counterexample: the scan skips a block whose page was just evicted, and the previous owner's writes in flight change
// it.
test('a block is fenced even if its page must be reloaded', async () => {
  const { store } = cluster.node('a');
  [store.atOnce, store.holding] = [0, 1];
  void write(a, 0, 1);
  await cluster.turns(10);
  expect(store.heldOperations).toBe(1);
  // The scan starts when the volume is opened, and again when it is served.
  let evictions = 2;
  const { generationOf } = PagedTree.prototype;
  const looks = vi.spyOn(PagedTree.prototype, 'generationOf').mockImplementation(function (this: PagedTree, index) {
    return index === 0 && evictions-- > 0 ? MISSING : generationOf.call(this, index);
  });
  onTestFinished(() => looks.mockRestore());
  cluster.expire('a');
  await cluster.until(cluster.node('b').volumes.own(volumeId()));
  await cluster.until(cluster.node('b').volumes.snapshot(volumeId(), 's'));
  store.land();
  expect(await cluster.until(read(await cluster.until(cluster.node('b').volumes.attach('s')), 0))).toBe(9);
});

test('a volume opened for an operation is closed afterwards, unless it is in use', async () => {
  const { volumes } = cluster.node('a');
  await cluster.until(volumes.snapshot(volumeId(), 'used'));
  await a.close();
  await cluster.until(volumes.release(volumeId()));
  await cluster.until(volumes.snapshot(volumeId(), 'unused'));
  await vi.waitFor(async () => {
    await cluster.turns(1);
    expect(cluster.record('v')).toMatchObject({ owner: null, clean: true });
  });
  const opened = cluster.until(volumes.snapshot(volumeId(), 'attached meanwhile'));
  const again = await attach('a');
  await opened;
  await cluster.turns(100);
  expect(cluster.record('v').owner).toMatchObject({ node: 'a' });
  await cluster.until(write(again, 0, 1));
});

// Counterexample: the exporting node crashes before it sets the label, and nothing removes the snapshot.
test('the snapshot of an export has its label from the start', async () => {
  const taken = cluster.node('a').volumes.snapshot(volumeId(), 's', undefined, undefined, { exporter: 'b' });
  expect((await cluster.until(taken)).labels).toEqual({ 'archipelago/export': 'b' });
});
