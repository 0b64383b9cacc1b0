import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { streamLimits } from '../../../src/blocker/rados/limits.ts';
import { StreamLimiter, type StreamOperation } from '../../../src/blocker/rados/stream-limiter.ts';
import { volumeId } from '../../contract/store-support.ts';

/** Under contention, one OSD admits two of the operations of `stream`. */
function openLimiter(osdCount = 1) {
  const clock = new ManualClock();
  const started: StreamOperation[] = [];
  const limiter = new StreamLimiter(clock, (operation) => started.push(operation));
  limiter.limits = streamLimits(osdCount);
  const small = (volume: number) => limiter.recordSmall(volumeId(volume), clock.nowMs());
  const stream = (volume: number, count: number, sizeBytes = streamLimits(1).sharedBytes / 2) => {
    for (let left = count; left > 0; left--) limiter.submit({ requester: volumeId(volume), sizeBytes });
  };
  return { clock, limiter, started, small, stream };
}

it('does not limit a stream because of its own small operations', () => {
  const { started, small, stream } = openLimiter();
  small(1);
  small(1);
  stream(1, 100);
  expect(started).toHaveLength(100);
});

it.each([1, 5])('limits a stream on %i OSDs until its neighbor is idle', (osdCount) => {
  const { clock, limiter, started, small, stream } = openLimiter(osdCount);
  for (const volume of [2, 1, 1]) small(volume);
  clock.advance(240);
  stream(1, 100);
  expect(started).toHaveLength(2 * osdCount);
  limiter.release(started[0]!);
  expect(started).toHaveLength(2 * osdCount + 1);
  clock.advance(10);
  limiter.release(started[1]!);
  expect(started).toHaveLength(100);
});

it("starts a volume's only operation at once, whatever its size", () => {
  const { started, small, stream } = openLimiter();
  small(2);
  stream(1, 100);
  stream(2, 2, 64 << 20);
  expect(started.map(({ requester }) => requester)).toEqual([1, 1, 2]);
});

it('continues past stalled operations, and does not count their late completion again', () => {
  const { clock, limiter, started, small, stream } = openLimiter();
  small(2);
  stream(1, 100);
  for (const count of [2, 4, 4, 6]) {
    small(2);
    clock.advance(100);
    expect(started).toHaveLength(count);
  }
  for (const operation of started.slice(0, 4)) limiter.release(operation);
  expect(started).toHaveLength(6);
});
