/** Whole GC cycles over served volumes: no leftover state of one volume keeps space allocated, or stops the cycle. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { BLOCK_BYTES } from '../../../chaos/sim/ownership/cluster.ts';
import { read, write } from '../../../chaos/sim/ownership/io.ts';
import { ClosedLogs, GcCycle } from '../../../src/mapper/index.ts';
import type { VolumeRecord } from '../../../src/registry/index.ts';
import type { Device } from '../../../src/volume/device.ts';
import { attach, cluster, startCluster, volumeId } from '../ownership-support.ts';

const NOON = '2026-01-31T12:00:00.000Z';
let a: Device;

beforeEach(async () => {
  startCluster(['a', 'b', 'c']);
  cluster.create('v', 8);
  a = await attach('a');
  await cluster.until(write(a, 0, 9, 8 * BLOCK_BYTES));
});

afterEach(() => expect(cluster.internalErrors).toEqual([]));

/** Runs a cycle on node c, and returns the number of block objects that are left. */
async function collect(): Promise<number> {
  const { store, clock, livenessEpoch, volumes } = cluster.node('c');
  const begun = cluster.apply({ type: 'beginCollection', node: 'c', livenessEpoch, startedAt: NOON });
  for (const node of cluster.nodes) if (node.alive) await cluster.until(node.volumes.checkpointForGc(8000));
  const cycle = new GcCycle(begun, {
    store,
    clock,
    bootId: 'boot',
    closed: new ClosedLogs(),
    records: async () => [...cluster.registry.volumes()],
    takeOver: (id) => volumes.takeOverForGc(id),
    mayRemove: async () => undefined,
    maxOperationsPerSecond: 1e6,
    memoryBytes: 1 << 24,
  });
  await cluster.until(cycle.run());
  return cluster.disk.objects.size;
}

const groupStep = (step: 'fence' | 'lock' | 'prepare' | 'pause' | 'capture' | 'leave') =>
  cluster.until(cluster.node('a').volumes.groups.serve({ group: 'g', id: volumeId(), step }));

async function capture(): Promise<void> {
  for (const step of ['fence', 'lock', 'prepare', 'pause', 'capture'] as const) await groupStep(step);
}

function crash(node: string): void {
  cluster.kill(node);
  cluster.voidOwnerships(node);
}

/** Each passes the snapshot point, and records no snapshot. */
const ABORTS: Record<string, () => Promise<unknown>> = {
  'a refused snapshot': () =>
    expect(cluster.until(cluster.node('a').volumes.snapshot(volumeId(), 'v'))).rejects.toMatchObject({
      code: 'exists',
    }),
  'an aborted group snapshot': () => capture().then(() => groupStep('leave')),
  'a crash during a snapshot': () => capture().then(() => crash('a')),
};

test.each(Object.entries(ABORTS))('a trim after %s returns its space', async (_, abort) => {
  await abort();
  const b = await attach('b');
  await cluster.until(write(b, 2 * BLOCK_BYTES, 0, 6 * BLOCK_BYTES));
  expect(await collect()).toBe(2);
  crash(cluster.record('v').owner!.node);
  expect(await cluster.until(read(await attach('c'), 0, 2 * BLOCK_BYTES))).toBe(9);
});

test('the naming generation stays open after a snapshot that was aborted before its point', async () => {
  for (const step of ['fence', 'lock', 'prepare', 'leave'] as const) await groupStep(step);
  const { openGenerations } = cluster.record('v');
  await cluster.until(write(a, 0, 0, BLOCK_BYTES));
  await collect();
  expect(cluster.record('v').openGenerations).toEqual(openGenerations);
});

test('no generation is closed without a checkpoint', async () => {
  await capture().then(() => groupStep('leave'));
  const { store, volumes } = cluster.node('a');
  store.faults.syncError = 1;
  const [first] = cluster.record('v').openGenerations;
  await cluster.until(volumes.checkpointForGc(8000));
  expect(cluster.record('v').openGenerations).toContain(first);
});

/** The node becomes the owner, and dies before it has taken the log over. */
function dieAsNewOwner({ id, epoch }: VolumeRecord, node: string): void {
  const { livenessEpoch } = cluster.node(node);
  cluster.kill(node);
  cluster.apply({ type: 'acquire', id, epoch, node, livenessEpoch });
  cluster.apply({ type: 'expireNode', node, livenessEpoch, term: 1 });
}

test.each(['recovery', 'crash'])('the lock of a lost node stops no cycle after a %s, and stays', async (cause) => {
  await cluster.until(write(a, 2 * BLOCK_BYTES, 0, 6 * BLOCK_BYTES));
  crash('a');
  const id = volumeId();
  const { hold } = cluster.apply({ type: 'lock', id, node: 'b', livenessEpoch: cluster.node('b').livenessEpoch });
  if (cause === 'crash') dieAsNewOwner(cluster.record('v'), 'b');
  else {
    cluster.kill('b');
    cluster.apply({ type: 'recover', incarnation: 1 });
    cluster.apply({ type: 'endAdoption' });
  }
  await collect();
  expect(await collect()).toBe(2);
  expect(cluster.record('v')).toMatchObject({ owner: null, hold });
  cluster.startNode('b');
  expect(await cluster.until(read(await attach('b'), 0, 2 * BLOCK_BYTES))).toBe(9);
});

test('the import of a lost node stops no cycle', async () => {
  const importer = { node: 'b', livenessEpoch: cluster.node('b').livenessEpoch };
  const sizes = { sizeBytes: BLOCK_BYTES, blockSizeBytes: BLOCK_BYTES };
  const record = cluster.apply({ type: 'create', name: 'import', ...sizes, labels: {}, importer, createdAt: NOON });
  dieAsNewOwner(record, 'b');
  expect(await collect()).toBe(8);
});
