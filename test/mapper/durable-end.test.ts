import { expect, it } from 'vitest';
import { Host } from '../../chaos/sim/host.ts';
import { Time } from '../../chaos/sim/model/cluster/time.ts';
import { silentLog } from '../../src/base/index.ts';
import { DurableEnd, RECORD_END_MS } from '../../src/mapper/durable-end.ts';

function start() {
  const time = new Time();
  const { clock } = new Host('owner', time.scheduler, 1, () => undefined);
  const lengths: number[] = [];
  const noted = new DurableEnd({ record: async ({ length }) => lengths.push(length), clock }, silentLog);
  const flush = async (length: number, waitMs: number) => {
    noted.advance({ segment: 0, length });
    await time.pass(waitMs);
  };
  return { time, lengths, noted, flush };
}

it('records the first flush of a segment at once, and the later ones together', async () => {
  const { lengths, flush } = start();
  await flush(100, 0);
  await flush(200, RECORD_END_MS - 1);
  expect(lengths).toEqual([100]);
  await flush(300, 10 * RECORD_END_MS);
  expect(lengths).toEqual([100, 300]);
});

it('records nothing after the log is closed', async () => {
  const { time, lengths, noted, flush } = start();
  await flush(100, 0);
  await flush(200, 0);
  noted.stop();
  await time.pass(RECORD_END_MS);
  expect(lengths).toEqual([100]);
});

it('records the end of the write log with the last known end of the journal, and keeps it', async () => {
  const { clock } = new Host('owner', new Time().scheduler, 1, () => undefined);
  const ends: unknown[] = [];
  const previous = { segment: 2, length: 50, frames: 7 };
  const noted = new DurableEnd({ record: async (end) => ends.push(end), previous, clock }, silentLog);
  noted.advanceFrames(7);
  await noted.record();
  noted.advanceFrames(9);
  await noted.record();
  noted.advance({ segment: 3, length: 10 });
  await noted.record();
  expect(ends).toEqual([
    { segment: 2, length: 50, frames: 9 },
    { segment: 3, length: 10, frames: 9 },
  ]);
});
