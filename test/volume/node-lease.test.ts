import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import type { LivenessEpoch } from '../../src/base/index.ts';
import { NodeLease } from '../../src/volume/lease.ts';

it('does not extend the lease of an earlier liveness epoch', () => {
  const clock = new ManualClock();
  const lease = new NodeLease(clock, 1000);
  lease.begin(1 as LivenessEpoch);
  const earlier = lease.current;
  lease.begin(2 as LivenessEpoch);
  for (const epoch of [1, 2]) lease.extend(epoch as LivenessEpoch, clock.nowMs() + 1000);
  expect([earlier.valid, lease.current.valid]).toEqual([false, true]);
});
