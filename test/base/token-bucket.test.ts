import { expect, it } from 'vitest';
import { TokenBucket } from '../../src/base/index.ts';

function drain(bucket: TokenBucket, nowMs: number): number {
  let taken = 0;
  while (taken < 1000 && bucket.tryTake(1, nowMs)) taken++;
  return taken;
}

it('holds exactly its capacity after any idle time, at rates that do not divide a second', () => {
  for (let perSecond = 1; perSecond <= 100; perSecond++) {
    const bucket = new TokenBucket(perSecond, 1000);
    for (const nowMs of [0, 12_345.678, 365 * 86_400_000]) expect(drain(bucket, nowMs)).toBe(perSecond);
  }
});

it('refills at its rate, and charges nothing for a refusal', () => {
  const bucket = new TokenBucket(10, 1000, 0);
  expect(bucket.tryTake(3, 250)).toBe(false);
  expect(bucket.waitMs(3, 250)).toBe(50);
  expect(drain(bucket, 300)).toBe(3);
});

it('saves nothing until a debt is paid', () => {
  const bucket = new TokenBucket(10, 1000);
  bucket.take(30, 0);
  expect([bucket.debtMs(500), bucket.savedMs(500), drain(bucket, 500)]).toEqual([1500, 0, 0]);
  expect([bucket.debtMs(2200), bucket.savedMs(2200), drain(bucket, 2200)]).toEqual([0, 200, 2]);
});
