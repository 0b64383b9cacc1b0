/** A check proves the directory's place only for the time at which it started. */
import { mkdirSync, renameSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { PinnedDirectory } from '../../src/base/index.ts';
import { freshDirectory, removeDirectory } from '../blocker/support.ts';

async function pinRemote(clock = new ManualClock()) {
  const home = freshDirectory();
  onTestFinished(() => removeDirectory(home));
  mkdirSync(`${home}/store/blocks`, { recursive: true });
  const pin = await PinnedDirectory.open(`${home}/store`, { landmark: 'blocks', isRemote: true, clock });
  onTestFinished(() => pin.close());
  return { pin, clock, displace: () => renameSync(`${home}/store`, `${home}/away`) };
}

test.each([
  [19, true],
  [20, false],
])('a check whose result arrives after %i ms allows writes: %s', async (delayMs, expected) => {
  const { pin, clock } = await pinRemote();
  const checked = pin.check();
  clock.advance(delayMs);
  await checked;
  expect(pin.isInPlace()).toBe(expected);
});

test('a caller does not rely on a check that was already in flight', async () => {
  const { pin, displace } = await pinRemote();
  void pin.check().then(displace);
  await expect(pin.expectInPlace()).rejects.toThrow('was unmounted');
});

test('writes complete although each check takes longer than it is valid', async () => {
  let nowMs = 0;
  const { pin } = await pinRemote(Object.assign(new ManualClock(), { nowMs: () => (nowMs += 100) }));
  await Promise.all([pin.whenInPlace(), pin.whenInPlace()]);
  expect([pin.problem, pin.isInPlace()]).toEqual([null, false]);
});
