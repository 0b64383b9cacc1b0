import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { scheduleTrims } from '../../src/daemon/trim.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'Date'], now: 0 }));
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** Returns the seconds at which each function is called in the first half hour. */
function callsOf(isBusy: () => boolean) {
  const calls = { trims: [] as number[], compactions: [] as number[] };
  const utilization = () => ({ idle: 0, active: 0, utilization: isBusy() ? 0.5 : 0.01 });
  vi.spyOn(performance, 'eventLoopUtilization').mockImplementation(utilization);
  scheduleTrims({
    trimMalloc: () => calls.trims.push(Date.now() / 1000),
    compactHeap: () => calls.compactions.push(Date.now() / 1000),
  });
  vi.advanceTimersByTime(30 * 60_000);
  return calls;
}

it('trims soon after the start and then every ten minutes, and does not compact the heap of a busy process', () => {
  expect(callsOf(() => true)).toEqual({ trims: [4, 12, 28, 60, 124, 252, 508, 1020, 1620], compactions: [] });
});

it('compacts the heap once, after the first idle interval', () => {
  expect(callsOf(() => Date.now() < 20_000).compactions).toEqual([28]);
});
