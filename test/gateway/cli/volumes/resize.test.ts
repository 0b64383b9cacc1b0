/** `volume resize --size +SIZE` on simulated nodes: it grows a volume once, or reports that it has not. */
import { expect, test } from 'vitest';
import type { AdminRequest } from '../../../../src/api/client/client.ts';
import { growBy } from '../../../../src/gateway/cli/volumes/resize.ts';
import { MIB } from '../../../registry/harness.ts';
import { DISK, newSlowCluster, type SlowCluster } from '../../../services/slow-cluster.ts';

const grow = (api: AdminRequest) => growBy(api, 'disk', { size: '+2M' }).catch((error: unknown) => error);
const mibOf = ({ registry }: SlowCluster) => registry.recordById(DISK)!.sizeBytes / MIB;

async function startHeld() {
  const cluster = await newSlowCluster();
  await cluster.moveTo('n1');
  const holding = cluster.hold('call resize');
  const result = grow(cluster.start);
  return { cluster, held: await holding, outcome: () => cluster.time.until(result) };
}

test.each([4, 9, 10, 20])('fails if another command has first resized the volume to %i MiB', async (mib) => {
  const { cluster, held, outcome } = await startHeld();
  await cluster.resize(mib);
  held.deliver();
  expect(await outcome()).toMatchObject({ code: 'conflict', message: expect.stringContaining('has changed from') });
  expect(mibOf(cluster)).toBe(mib);
});

test('grows once if its request is delivered twice', async () => {
  const { cluster, held, outcome } = await startHeld();
  await held.duplicate();
  held.deliver();
  await outcome();
  expect(mibOf(cluster)).toBe(10);
});

test('is repeated after a change that leaves the size alone', async () => {
  const { cluster, held, outcome } = await startHeld();
  await cluster.moveTo('n3');
  held.deliver();
  expect(await outcome()).toMatchObject({ size: 10 * MIB });
});

test('names the size for a safe retry after a timeout', async () => {
  const cluster = await newSlowCluster();
  await cluster.moveTo('n1');
  cluster.failures.set('n1', 'timeout');
  expect(await grow(cluster.api)).toMatchObject({
    code: 'timeout',
    hint: expect.stringContaining(`--size ${10 * MIB}`),
  });
});
