/** A change whose owner hangs is repeated only if the registry proves that it has had no effect. */
import { describe, expect, test } from 'vitest';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { MIB } from '../../registry/harness.ts';
import { newSlowCluster } from '../slow-cluster.ts';

type Request = (api: AdminRequest) => Promise<unknown>;

const UNKNOWN = new ArchipelagoError('timeout', 'the data process of node n1 is hung', { reason: 'hung-in-flight' });
const name = 'disk';
const CHANGES = {
  snapshot: (api) => api('snapshotVolume', { name, body: { name: 'monday' } }),
  resize: (api) => api('resizeVolume', { name, body: { size: 16 * MIB } }),
  remove: (api) => api('removeVolume', { name }),
  handOver: (api) => api('migrateVolume', { name, body: { to: 'n3' } }),
} satisfies Record<string, Request>;

async function startAtOwner(method: keyof typeof CHANGES) {
  const cluster = await newSlowCluster();
  await cluster.moveTo('n1');
  const holding = cluster.hold(`call ${method}`);
  const result = CHANGES[method](cluster.start).catch((error: unknown) => error);
  const held = await holding;
  const outcome = () => {
    held.fail(UNKNOWN);
    return cluster.time.until<unknown>(result);
  };
  return { cluster, held, outcome };
}

describe.each(Object.keys(CHANGES) as (keyof typeof CHANGES)[])('`%s`', (method) => {
  test('is repeated, and the first request has no effect when the owner resumes', async () => {
    const { cluster, held, outcome } = await startAtOwner(method);
    await cluster.stall('n1');
    expect(await outcome()).not.toBeInstanceOf(Error);
    expect(await held.duplicate()).toBeInstanceOf(Error);
  });

  test('has an unknown outcome while the owner can still commit it', async () => {
    const { outcome } = await startAtOwner(method);
    expect(await outcome()).toBe(UNKNOWN);
  });
});

test.each<[keyof typeof CHANGES, string, Request]>([
  ['snapshot', 'nothing', async () => undefined],
  ['snapshot', 'a removal', (api) => api('removeVolume', { name: 'monday' })],
  ['snapshot', 'a rename', (api) => api('renameVolume', { name: 'monday', body: { name: 'kept' } })],
  ['resize', 'a shrink', (api) => api('resizeVolume', { name, body: { size: 8 * MIB, shrink: true } })],
  ['remove', 'a restore', (api) => api('restoreFromTrash', { name })],
  ['handOver', 'a migration', (api) => api('migrateVolume', { name, body: { to: 'n2' } })],
])('a committed `%s` is not repeated after %s', async (method, _, undo) => {
  const { cluster, held, outcome } = await startAtOwner(method);
  expect(await held.duplicate()).not.toBeInstanceOf(Error);
  await cluster.stall('n1');
  await undo(cluster.api);
  expect(await outcome()).toBe(UNKNOWN);
});
