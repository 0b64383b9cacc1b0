import { expect, onTestFinished, test, vi } from 'vitest';
import { write } from '../../../chaos/sim/ownership/io.ts';
import { Turns } from '../../../src/base/index.ts';
import { MIB } from '../../registry/harness.ts';
import { newSlowCluster } from '../slow-cluster.ts';

test('the allocation of a volume waits for a new owner to open it, or is marked as outdated', async () => {
  const { api, attach, moveTo, start, time } = await newSlowCluster();
  const device = await attach('n1');
  await time.until(write(device, 0, 9));
  const opening = Promise.withResolvers<void>();
  const delayed = vi.spyOn(Turns.prototype, 'next').mockReturnValue(opening.promise);
  onTestFinished(() => delayed.mockRestore());
  await moveTo('n3');

  expect(await api('listVolumes', { query: { kind: 'volume' } })).toMatchObject([{ allocatedBytesOutdated: true }]);
  expect(await api('volumeInfo', { name: 'disk' })).toMatchObject({
    allocatedBytes: null,
    allocatedBytesOutdated: true,
  });

  const waiting = start('volumeInfo', { name: 'disk' });
  await time.pass(200);
  opening.resolve();
  const view = await time.until(waiting);
  expect(view.allocatedBytes).toBe(4 * MIB);
  expect(view).not.toHaveProperty('allocatedBytesOutdated');
});

test('the allocation is unknown, and not 0, after the failure of an owner whose client has detached', async () => {
  const { api, attach, cluster, lose, time } = await newSlowCluster();
  const device = await attach('n3');
  await time.until(write(device, 0, 9));
  device.close();
  await time.pass(2000);
  lose('n3');
  await time.until(cluster.start('n3'));

  expect(await api('volumeInfo', { name: 'disk' })).toMatchObject({ owner: null, allocatedBytes: null });
  const query = { kind: 'volume', fields: 'allocatedBytes' } as const;
  expect(await api('listVolumes', { query })).toEqual([{ allocatedBytes: null }]);
  await attach('n1');
  expect(await api('volumeInfo', { name: 'disk' })).toMatchObject({ allocatedBytes: 4 * MIB });
});
