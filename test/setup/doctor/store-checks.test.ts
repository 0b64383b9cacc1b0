import { expect, it, vi } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import { checkStore } from '../../../src/setup/doctor/store-checks.ts';
import { temporaryDirectory } from '../../backup/support.ts';

it('reports a missing store as an outage, so that the health finding does not repeat it', async () => {
  const home = temporaryDirectory();
  const config = { store: { kind: 'file', directory: `${home}/missing` }, clusterId: 'cluster', identityFile: home };
  const onOutage = vi.fn();
  expect(await checkStore(config as never, systemClock, 1, onOutage)).toMatchObject([
    { check: 'store', severity: 'error', reason: 'The node cannot use its store.' },
  ]);
  expect(onOutage).toHaveBeenCalledOnce();
});
