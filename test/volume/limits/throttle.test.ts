/** I/O limits in simulated time. Node a owns the volume. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { BLOCK_BYTES, IO_TIMEOUT_MS } from '../../../chaos/sim/ownership/cluster.ts';
import { flush, read, submit, write } from '../../../chaos/sim/ownership/io.ts';
import type { IoLimits } from '../../../src/registry/index.ts';
import { type Device, IO_ZERO, VolumeIo } from '../../../src/volume/index.ts';
import { attach, cluster, handOver, ownedByA, volumeId } from '../ownership-support.ts';

const limit = (limits: Partial<IoLimits>) =>
  cluster.apply({ type: 'limit', id: volumeId(), iops: null, bandwidth: null, burstSeconds: null, ...limits });
const nowMs = () => cluster.host.clock.nowMs();
const pass = (ms: number) => cluster.turns(ms / 2, ms);

/** Keeps `depth` reads in flight, and counts those that complete. */
function startReading(device: Device, depth = 8, length = 512): { reads: number } {
  const counts = { reads: 0 };
  const loop = async () => {
    for (; counts.reads < 10_000; counts.reads++) await read(device, 0, length);
  };
  for (let count = 0; count < depth; count++) void loop();
  return counts;
}

/** Queues a minute of writes, each with its own value. */
async function backlogAt(node: string) {
  limit({ iops: 1 });
  await cluster.until(write(await attach('a'), 0, 0));
  const device = await attach(node);
  const results = Promise.allSettled(Array.from({ length: 60 }, (_, value) => write(device, 0, value + 1)));
  await pass(50);
  expect(device.isThrottled).toBe(true);
  const outcomes = results.then((all) => all.map((each) => (each.status === 'fulfilled' ? 'done' : each.reason.code)));
  return { device, outcomes };
}

function openBrieflyAtA(): void {
  const { livenessEpoch } = cluster.node('a');
  cluster.apply({ type: 'open', id: volumeId(), node: 'a', livenessEpoch, shared: false });
  cluster.apply({ type: 'close', id: volumeId(), node: 'a' });
}

beforeEach(() => ownedByA());
afterEach(() => {
  vi.restoreAllMocks();
  expect(cluster.internalErrors).toEqual([]);
});

test.each([
  { iops: 200 },
  { bandwidth: 200 * 512 },
  { iops: 200, bandwidth: 300 * 512 },
  { iops: 300, bandwidth: 200 * 512 },
])('%o is shared by the clients of three nodes, across a migration', async (limits) => {
  limit(limits);
  const clients = [await attach('a'), await attach('b'), await attach('c')].map((device) => startReading(device));
  await pass(1000);
  await Promise.all([handOver('a', 'b'), pass(2000)]);
  const total = clients.reduce((sum, { reads }) => sum + reads, 0);
  expect(Math.abs(total - 600)).toBeLessThan(25);
  for (const { reads } of clients) expect(reads).toBeGreaterThan(150);
});

test('a burst is spent once, and a migration does not refill it', async () => {
  limit({ iops: 100, burstSeconds: 5 });
  const client = startReading(await attach('a'));
  await pass(500);
  expect(client.reads).toBeCloseTo(550, -1);
  await Promise.all([handOver('a', 'b'), pass(500)]);
  expect(client.reads).toBeGreaterThan(580);
  expect(client.reads).toBeLessThan(605);
});

test('an idle volume saves no more than its burst', async () => {
  limit({ iops: 100, burstSeconds: 2 });
  const device = await attach('a');
  await cluster.until(read(device, 0));
  await cluster.turns(10, 60_000);
  const client = startReading(device);
  await pass(100);
  expect(client.reads).toBeCloseTo(210, -1);
});

test('a request above the burst takes its time, and does not block another node', async () => {
  limit({ bandwidth: BLOCK_BYTES });
  const [near, far] = [await attach('a'), await attach('b')];
  const startedMs = nowMs();
  const large = read(far, 0, 2 * BLOCK_BYTES);
  await pass(100);
  await cluster.until(read(near, 0), 50);
  await cluster.until(large);
  expect(nowMs() - startedMs).toBeCloseTo(1900, -2);
});

test('a trim counts no bytes', async () => {
  limit({ bandwidth: 4096 });
  await cluster.until(submit(await attach('a'), IO_ZERO, 0, new Uint8Array(8 * BLOCK_BYTES)), 50);
});

test.each(['a', 'b'])('a backlog at %s delays no flush, snapshot or handover, and does not time out', async (node) => {
  const { device, outcomes } = await backlogAt(node);
  cluster.link('b', 'a').maxRequests = 1;
  await cluster.until(flush(device), 200);
  await cluster.until(cluster.node('a').volumes.snapshot(volumeId(), 's'), 300);
  await cluster.until(handOver('a', 'c'), 300);
  await cluster.turns(2000, 70_000);
  expect(new Set(await outcomes)).toEqual(new Set(['done']));
  expect(await cluster.until(read(device, 0))).toBe(60);
});

test.each([
  ['the limit is removed', () => limit({ iops: 0 })],
  ['the limit is raised', () => limit({ iops: 1000 })],
  ['the process stops', () => cluster.node('b').volumes.stopThrottling()],
])('a backlog completes when %s', async (_, change) => {
  const { outcomes } = await backlogAt('b');
  change();
  expect(new Set(await cluster.until(outcomes, 2000))).toEqual(new Set(['done']));
});

test('the backlog of a disconnected client is dropped', async () => {
  const { device, outcomes } = await backlogAt('b');
  const abandoned = vi.spyOn(VolumeIo.prototype, 'isAbandoned').mockReturnValue(true);
  expect(new Set(await cluster.until(outcomes, 200))).toEqual(new Set(['unavailable']));
  abandoned.mockRestore();
  expect(await cluster.until(read(device, 0))).toBe(0);
});

test('a backlog is refused if another node opens the volume exclusively, however briefly', async () => {
  const { outcomes } = await backlogAt('b');
  openBrieflyAtA();
  expect(await cluster.until(outcomes, 100)).not.toContain('done');
});

test.each([
  ['its client is dead', () => vi.spyOn(VolumeIo.prototype, 'isAbandoned').mockReturnValue(true)],
  ['its node has lost write access meanwhile', openBrieflyAtA],
])('a released backlog waits for the check of its client, and fails if %s', async (_, change) => {
  const { device, outcomes } = await backlogAt('b');
  const checks = vi.spyOn(VolumeIo.prototype, 'checkClient').mockReturnValue();
  limit({ iops: 0 });
  await pass(50);
  expect(device.isThrottled).toBe(true);
  change();
  await pass(50);
  for (const [callback] of checks.mock.calls) callback();
  expect(await cluster.until(outcomes, 100)).not.toContain('done');
  expect(device.isThrottled).toBe(false);
});

test('a backlog fails after the I/O timeout if the owner is unreachable', async () => {
  const { outcomes } = await backlogAt('b');
  cluster.cut('a', 'b');
  await cluster.turns(200, IO_TIMEOUT_MS + 2000);
  expect(new Set(await cluster.until(outcomes, 100))).toEqual(new Set(['unavailable']));
});

test('a backlog continues after a takeover', async () => {
  const { outcomes } = await backlogAt('b');
  cluster.kill('a');
  cluster.voidOwnerships('a');
  limit({ iops: 100 });
  expect(new Set(await cluster.until(outcomes, 3000))).toEqual(new Set(['done']));
});
