import { expect, it } from 'vitest';
import { DAY_MS } from '../../../../src/base/index.ts';
import type { Schedule } from '../../../../src/registry/index.ts';
import { shareOf } from '../../../../src/services/schedules/backups/share.ts';
import { nextMatchMs } from '../../../../src/services/schedules/cron.ts';

const timeOf = (ms: number) => new Date(ms).toISOString();

/** Returns the most days for which a chunk was not read, as seen after each run, and how often all were read. */
function simulate(cron: string, isMissed = (_day: number) => false) {
  let schedule = { cron, target: { id: 't' }, createdAt: timeOf(0), last: null, lastSuccessAt: null } as Schedule;
  const readMs = new Array<number>(500).fill(0);
  const result = { gapDays: 0, ageDays: 0, passes: 0 };
  for (let ms = nextMatchMs(schedule, 0); ms < 120 * DAY_MS; ms = nextMatchMs(schedule, ms)) {
    if (isMissed(ms / DAY_MS)) continue;
    const at = timeOf(ms);
    const { from, to } = shareOf({ ...schedule, runningSince: at })!;
    const oldestDays = () => (ms - Math.min(...readMs)) / DAY_MS;
    result.gapDays = Math.max(result.gapDays, oldestDays());
    for (let place = Math.ceil(from * 500); place < to * 500; place++) readMs[place % 500] = ms;
    result.ageDays = Math.max(result.ageDays, oldestDays());
    result.passes += to - from;
    const verification = { targetId: 't', cursor: to % 1, at };
    schedule = { ...schedule, last: { startedAt: at, verification } as never };
  }
  return result;
}

it.each(['@daily', '@weekly', '0 2 * * 1-5', '0 0 1,20 * *'])('%s reads each chunk within 30 days', (cron) => {
  expect(simulate(cron).gapDays).toBeLessThanOrEqual(30);
});

it('the first run after an outage catches up', () => {
  expect(simulate('@daily', (day) => day > 40 && day < 50).ageDays).toBeLessThanOrEqual(30);
});

it('reads little more than it must', () => {
  expect(simulate('@daily').passes).toBeLessThan(4.2);
});

it.each([
  ['a run without a cursor', 40, undefined],
  ['the repeat of such a run', 41, undefined],
  ['a run with another target', 40, { targetId: 'other', cursor: 0.5, at: timeOf(40 * DAY_MS) }],
])('begins a cycle after %s', (_, day, verification) => {
  const last = { startedAt: timeOf(day * DAY_MS), verification };
  const times = { createdAt: timeOf(0), runningSince: timeOf(41 * DAY_MS) };
  expect(shareOf({ cron: '@daily', target: { id: 't' }, last, ...times } as never)).toEqual({ from: 0, to: 1 / 29 });
});
