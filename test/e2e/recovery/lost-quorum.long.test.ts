/** Guests at a healthy owner continue through a long loss of the majority. Runs on both stores. */
import { expect } from 'vitest';
import { daemonTest } from '../support/daemon-test.ts';
import { pauseMajority } from '../support/paused-majority.ts';

daemonTest('guests stall for at most 3 s while the majority is paused for two minutes', async () => {
  const longestMs = await pauseMajority(120_000);
  console.info(`longest stall with the majority paused for two minutes: ${Math.round(longestMs)} ms`);
  expect(longestMs).toBeLessThan(3000);
});
