/** Group snapshots of the volumes x (owner a) and y (owner b), with faults at chosen steps. */
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { read, write } from '../../../chaos/sim/ownership/io.ts';
import { SimObject } from '../../../chaos/sim/volume/object.ts';
import { ArchipelagoError, GROUP_LABEL, pause } from '../../../src/base/index.ts';
import { pendingReservation } from '../../../src/registry/generations.ts';
import { coordinateGroup } from '../../../src/volume/index.ts';
import { GROUP_TIMEOUT_MS, type GroupRequest } from '../../../src/volume/snapshots/group-members.ts';
import { cluster, startCluster } from '../ownership-support.ts';

/** Runs before a request is delivered, and may delay it. */
type Intercept = (step: GroupRequest['step'] | 'publish', node: string) => unknown;

const STEPS = ['lock', 'prepare', 'pause', 'capture', 'publish'] as const;
const never = () => new Promise(() => undefined);
const sleep = (ms: number) => pause(cluster.host.clock, ms);
const attach = (name: string, node: string) => cluster.until(cluster.node(node).volumes.attach(name));
const contentOf = async (name: string) => cluster.until(read(await attach(name, 'c'), 0));
const snapshots = () => [...cluster.registry.volumes()].filter(({ kind }) => kind === 'snapshot');
const passTimeout = () => cluster.turns(300, GROUP_TIMEOUT_MS + 1500);

function takeGroup(suffix: string, intercept?: Intercept, names = ['x', 'y']) {
  const records = names.map((name) => cluster.record(name));
  const taking = coordinateGroup({
    group: suffix,
    members: records.map(({ id, name, owner }) => ({ id, name, node: owner?.node ?? 'c' })),
    clock: cluster.host.clock,
    async call(node, request) {
      await intercept?.(request.step, node);
      return cluster.node(node).volumes.groups.serve(request);
    },
    async publish(points) {
      await intercept?.('publish', 'b');
      const members = points.map((point, place) => ({ ...point, name: `${names[place]}@${suffix}` }));
      return cluster.apply<'snapshotGroup'>({ type: 'snapshotGroup', members, createdAt: new Date(0).toISOString() });
    },
  });
  // The tests await the result later.
  taking.catch(() => undefined);
  return taking;
}

async function expectNoTrace(): Promise<void> {
  expect(snapshots()).toEqual([]);
  expect(['x', 'y'].map((name) => pendingReservation(cluster.record(name)))).toEqual([null, null]);
  await cluster.until(write(await attach('x', 'a'), 0, 9), 500);
  await cluster.until(write(await attach('y', 'b'), 0, 9), 500);
  await cluster.until(takeGroup('next'), 1000);
}

beforeEach(async () => {
  startCluster(['a', 'b', 'c']);
  for (const [name, node] of Object.entries({ x: 'a', y: 'b' })) {
    cluster.create(name, 2);
    await cluster.until(write(await attach(name, node), 0, 1));
  }
});

afterEach(() => expect(cluster.internalErrors).toEqual([]));

test.each(STEPS)('a forwarded writer is captured at one instant if one owner is late for %s', async (late) => {
  const devices = [await attach('x', 'c'), await attach('y', 'c')];
  const writing = (async () => {
    for (let value = 2; snapshots().length === 0; value++) {
      for (const device of devices) await write(device, 0, value);
      await sleep(5);
    }
  })();
  await cluster.turns(100, 100);
  const taken = await cluster.until(takeGroup('s', (step, node) => step === late && node === 'b' && sleep(200)));
  await cluster.until(writing);
  const [x, y] = [await contentOf('x@s'), await contentOf('y@s')];
  expect(y).toBeGreaterThan(1);
  expect([y, y + 1]).toContain(x);
  expect(taken.map(({ labels }) => labels)).toEqual(Array(2).fill({ [GROUP_LABEL]: String(taken[0]!.id) }));
});

test.each(STEPS)('the volumes recover by themselves if the coordinator dies before %s', async (last) => {
  let isDead = false;
  void takeGroup('s', (step) => {
    isDead ||= step === last;
    return isDead && never();
  });
  await passTimeout();
  expect(isDead).toBe(true);
  await expectNoTrace();
});

test.each(['pause', 'capture'])('a pause ends despite heartbeats, and a late %s aborts the group', async (late) => {
  const taking = takeGroup('s', (step, node) => step === late && node === 'b' && sleep(GROUP_TIMEOUT_MS + 500));
  await passTimeout();
  await expect(cluster.until(taking)).rejects.toMatchObject({ code: 'timeout' });
  await expectNoTrace();
});

test('heartbeats keep a member waiting, and serving, while another prepares', async () => {
  const taking = takeGroup('s', (step, node) => step === 'prepare' && node === 'b' && sleep(GROUP_TIMEOUT_MS + 2000));
  await passTimeout();
  await cluster.until(write(await attach('x', 'a'), 0, 2), 200);
  await cluster.until(taking);
  expect(await contentOf('x@s')).toBe(2);
});

test('a publication is refused after the owners have given up their reservations', async () => {
  const taking = takeGroup('s', (step) => (step === 'heartbeat' ? never() : step === 'publish' && sleep(6000)));
  await passTimeout();
  await expect(cluster.until(taking)).rejects.toMatchObject({ code: 'conflict' });
  await expectNoTrace();
});

test.each(['pause', 'capture', 'publish'])('an ownership that ends before %s aborts the group', async (last) => {
  const taking = takeGroup('s', (step, node) => step === last && node === 'b' && cluster.expire('b'));
  await expect(cluster.until(taking)).rejects.toMatchObject({ code: 'stale-epoch' });
  await expectNoTrace();
});

test('no snapshot is published if the last name is taken meanwhile', async () => {
  const taking = takeGroup('s', (step) => step === 'publish' && cluster.create('y@s', 1));
  await expect(cluster.until(taking)).rejects.toMatchObject({ code: 'exists' });
  await expectNoTrace();
});

test('a store that fills up during the capture aborts the whole group', async () => {
  const { faults } = cluster.node('b').store;
  const taking = takeGroup('s', (step) => {
    if (step === 'capture') faults.noSpace = 1;
  });
  await expect(cluster.until(taking)).rejects.toMatchObject({ code: 'no-space' });
  faults.noSpace = 0;
  await passTimeout();
  expect([await contentOf('x'), await contentOf('y')]).toEqual([1, 1]);
  await expectNoTrace();
});

test('overlapping groups and a plain snapshot all succeed', async () => {
  const slowLocks: Intercept = (step) => step === 'lock' && sleep(20);
  const plain = sleep(30).then(() => cluster.node('a').volumes.snapshot(cluster.record('x').id, 'plain'));
  await cluster.until(Promise.all([takeGroup('1', slowLocks), takeGroup('2', slowLocks, ['y', 'x']), plain]), 2000);
  expect(snapshots()).toHaveLength(5);
});

test('the volume of a dead owner is taken over for the group, and released afterwards', async () => {
  cluster.kill('b');
  cluster.voidOwnerships('b');
  await cluster.until(takeGroup('s'));
  expect(await contentOf('y@s')).toBe(1);
  expect(cluster.record('y')).toMatchObject({ owner: null, clean: true });
});

test('no group is taken while the blocks of a member cannot be fenced', async () => {
  const fence = vi.spyOn(SimObject.prototype, 'fence').mockImplementation((waiter) => {
    queueMicrotask(() => waiter.storeDone(new ArchipelagoError('no-space', 'no space for a copy')));
    return false;
  });
  onTestFinished(() => fence.mockRestore());
  cluster.expire('a');
  await expect(cluster.until(takeGroup('s'))).rejects.toMatchObject({ code: 'no-space' });
  expect(snapshots()).toEqual([]);
});
