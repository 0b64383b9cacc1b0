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
  expect(await api('volumeInfo', { name: 'disk' })).toMatchObject({ allocatedBytesOutdated: true });

  const waiting = start('volumeInfo', { name: 'disk' });
  await time.pass(200);
  opening.resolve();
  const view = await time.until(waiting);
  expect(view.allocatedBytes).toBe(4 * MIB);
  expect(view).not.toHaveProperty('allocatedBytesOutdated');
});
