import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { volumeMetrics } from '../../../src/services/metrics/volumes.ts';
import type { VolumeIo } from '../../../src/volume/index.ts';
import { IoBudget } from '../../../src/volume/limits/io-budget.ts';
import { Throttle } from '../../../src/volume/limits/throttle.ts';
import { VolumeLoads } from '../../../src/volume/load/volume-loads.ts';
import { RegistryHarness } from '../../registry/harness.ts';

it('counts each delayed request once, and gives an unlimited volume no series', () => {
  const clock = new ManualClock();
  const harness = new RegistryHarness();
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const { id } = harness.create('limited');
  const limits = { iops: 10, bandwidth: 0, burstSeconds: 0 };
  harness.do({ type: 'limit', id, ...limits });
  const loads = new VolumeLoads(clock);
  const counters = loads.attach(id);
  loads.attach(harness.create('unlimited').id);
  const budget = new IoBudget(0);
  const throttle = new Throttle(limits, {
    clock,
    timeoutMs: 60_000,
    timeoutError: () => expect.unreachable(),
    requestTokens: (wanted) => budget.grant(wanted, limits, clock.nowMs()),
    admit: () => undefined,
  });
  const valuesAfter = (requests: number) => {
    clock.advance(1000);
    for (let count = 0; count < requests; count++)
      throttle.submit({ length: 512, counters, isAbandoned: () => false } as VolumeIo);
    clock.advance(1000);
    return volumeMetrics(loads.series.scrape(100), harness.registry)
      .filter(({ name }) => name.includes('throttled'))
      .flatMap(({ values }) => values.map(({ labels, value }) => `${labels?.['volume']} ${value}`));
  };
  expect(valuesAfter(1)).toEqual(['limited 0', '/other 0', 'limited 0', '/other 0']);
  expect(valuesAfter(6)).toEqual(['limited 5', '/other 0', 'limited 0.5', '/other 0']);
});
