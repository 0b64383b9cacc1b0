/** The timeouts of responses that wait for a lease or for a check of the seal. */
import { expect, test } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { nextTurn } from '../../src/base/index.ts';
import type { VolumeIo } from '../../src/volume/device.ts';
import { Lease, OwnershipLease } from '../../src/volume/lease.ts';
import { HeldResponses } from '../../src/volume/serving/held-responses.ts';

const TIMEOUT_MS = 5000;

function owner() {
  const clock = new ManualClock();
  const lease = new Lease(clock, TIMEOUT_MS);
  const checks: ((isUnsealed: boolean) => void)[] = [];
  const isUnsealed = () => new Promise<boolean>((resolve) => checks.push(resolve));
  const seal = { isAllowed: () => true, isUnsealed, clock, timeoutMs: TIMEOUT_MS };
  const outcomes: string[] = [];
  const held = new HeldResponses(
    new OwnershipLease(lease, clock, false, seal),
    () => outcomes.push('lease'),
    (_, error) => outcomes.push(error?.code ?? 'seal'),
  );
  const check = async (result: boolean, thenMs = 0) => {
    checks.shift()?.(result);
    await nextTurn();
    clock.advance(thenMs);
    await nextTurn();
  };
  return { lease, outcomes, check, hold: () => held.hold({} as VolumeIo, null) };
}

test('one check releases all earlier responses, and I/O never times out while checks pass', async () => {
  const { outcomes, check, hold } = owner();
  for (let count = 0; count < 4; count++) hold();
  await check(true, 2 * TIMEOUT_MS);
  expect(outcomes).toEqual(['seal']);
  await check(true);
  expect(outcomes).toEqual(['seal', 'seal', 'seal', 'seal']);
});

test('a failed check is repeated, and I/O fails only after the whole timeout', async () => {
  const { outcomes, check, hold } = owner();
  hold();
  await check(false, 1000);
  await check(true, 3000);
  hold();
  for (let second = 0; second < 5; second++) await check(false, 1000);
  expect(outcomes).toEqual(['seal']);
  await check(false);
  expect(outcomes).toEqual(['seal', 'unavailable']);
});

test('a check that returns after the lease does not cover later responses', async () => {
  const { lease, outcomes, check, hold } = owner();
  hold();
  lease.extend(1);
  hold();
  await check(true);
  expect(outcomes).toEqual(['lease']);
});
