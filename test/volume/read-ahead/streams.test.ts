/** Which access patterns get read-ahead, and what it may cost. */
import { expect, test } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { Prng } from '../../../src/base/index.ts';
import { IDLE_INTERVAL_MS } from '../../../src/volume/read-ahead/budget.ts';
import { createBudget, PREFETCH, READ, run, SIZE, StreamedVolume, WINDOW } from './support.ts';

test.each([READ, 1000, PREFETCH + 512])('a stream of reads of %i bytes waits only at its start', async (length) => {
  const volume = await StreamedVolume.open();
  expect(volume.read(run(SIZE % length, Math.floor(SIZE / length), length), length)).toBeLessThan(8);
  expect(volume.storeReads.length).toBeLessThan(SIZE / PREFETCH + 20);
  expect(volume.statistics.fetchedBytes).toBeLessThan(SIZE);
  expect(volume.statistics.memoryBytes).toBe(0);
});

test('the window grows with the run, up to its limit', async () => {
  const volume = await StreamedVolume.open();
  const leads = run(0, 200).map((offset) => {
    volume.read([offset]);
    return volume.storeReads.at(-1)!.end - offset - READ;
  });
  expect(leads.filter((lead, place) => lead > ((place + 1) * READ) / 2)).toEqual([]);
  expect(Math.max(...leads)).toBe(WINDOW);
});

test('reordered reads form a stream', async () => {
  const volume = await StreamedVolume.open();
  const offsets = run(0, 64, 8 * READ).flatMap((start) => run(start, 8).reverse());
  volume.read(offsets.slice(0, 64));
  expect(volume.read(offsets.slice(64))).toBe(0);
});

test('several streams survive the random reads between them', async () => {
  const volume = await StreamedVolume.open();
  const step = (offset: number) => volume.read(run(offset, 4, SIZE / 8));
  for (const offset of run(0, 16)) step(offset);
  for (const offset of run(16 * READ, 32)) {
    volume.read(run(SIZE / 2, 12, 40 * READ));
    expect(step(offset)).toBe(0);
  }
});

const prng = new Prng(1);
test.each([
  ['random', run(0, 2000).map(() => 128 * prng.below(SIZE / 128)), 128],
  ['strided', run(0, 400, 2 * READ), READ],
  ['backward', run(0, 400).reverse(), READ],
  ['repeated', run(0, 400, 0), READ],
])('%s reads start no prefetch', async (_, offsets, length) => {
  const volume = await StreamedVolume.open();
  volume.read(offsets, length);
  expect(volume.statistics.fetchedBytes).toBe(0);
});

test('a deep stream of large reads goes to the store without a copy', async () => {
  const volume = await StreamedVolume.open();
  for (const start of run(0, 16, 8 * PREFETCH)) {
    for (const offset of run(start, 8, PREFETCH)) volume.submit(offset, PREFETCH);
    volume.settle();
  }
  expect(volume.statistics.fetchedBytes).toBe(0);
});

test('cached data is rarely prefetched', async () => {
  const volume = await StreamedVolume.open();
  volume.isCached = true;
  volume.read(run(0, SIZE / READ));
  expect(volume.statistics.fetchedBytes).toBeLessThan(SIZE / 10);
});

test('volumes share the budget, and idle streams return their memory', async () => {
  const clock = new ManualClock();
  const budget = createBudget(WINDOW, clock);
  const [first, second] = [await StreamedVolume.open(budget), await StreamedVolume.open(budget)];
  first.read(run(0, 100));
  const waits = run(100 * READ, 100).map((offset) => {
    clock.advance(IDLE_INTERVAL_MS / 2);
    expect(budget.statistics.memoryBytes).toBeLessThanOrEqual(WINDOW);
    return first.read([offset]) + second.read([offset]);
  });
  expect(Math.max(...waits.slice(50))).toBe(0);
  expect(budget.statistics.memoryBytes).toBeGreaterThan(0);
  clock.advance(2 * IDLE_INTERVAL_MS);
  expect(budget.statistics.memoryBytes).toBe(0);
});
