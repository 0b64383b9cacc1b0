import { expect, it } from 'vitest';
import type { Schedule } from '../../../../src/registry/index.ts';
import { shareOf } from '../../../../src/services/schedules/backups/share.ts';
import { sweepOf } from '../../../../src/services/schedules/backups/sweeps.ts';

const START_MS = Date.parse('2026-03-01T00:00:00Z');
const at = (minutes: number) => new Date(START_MS + minutes * 60_000).toISOString();
const LAST = { startedAt: at(5), finishedAt: at(6), failures: [], bases: { targetId: 't' } };

const scheduleOf = (fields: object, last: object | null = {}) =>
  ({
    ...{ cron: '*/5 * * * *', createdAt: at(0), lastSuccessAt: null, runningSince: at(10), target: { id: 't' } },
    ...{ last: last && { ...LAST, ...last }, ...fields },
  }) as Schedule;

it.each<[string, Schedule, string | undefined]>([
  ['an automatic run', scheduleOf({}), 'deferred'],
  ['the first run', scheduleOf({}, null), undefined],
  ['a run of an hourly schedule', scheduleOf({ cron: '0 * * * *', runningSince: at(60) }), undefined],
  ['a manual run', scheduleOf({ runningSince: at(7) }), 'due'],
  ['a run after a failure', scheduleOf({}, { failures: [{}] }), 'due'],
  ['a run after damage', scheduleOf({}, { verification: { damagedBackups: 1 } }), 'due'],
  ['the first run to a new target', scheduleOf({ target: { id: 'new' } }), 'due'],
  ['the first run of the next day', scheduleOf({ runningSince: at(1440), verifyDays: 0 }), 'due'],
])('decides about %s', (_, schedule, expected) => {
  expect(sweepOf(schedule)).toBe(expected);
});

it.each([1, 7])('still verifies every chunk within %i days', (verifyDays) => {
  const periodMinutes = verifyDays * 1440;
  const verifiedAt = Array<number>(100).fill(0);
  let verification: object | undefined;
  let [sweeps, longestMinutes] = [0, 0];
  for (let minutes = 10; minutes < 3 * periodMinutes; minutes += 5) {
    const last = { startedAt: at(minutes - 5), verification };
    const schedule = scheduleOf({ verifyDays, runningSince: at(minutes) }, last);
    if (sweepOf(schedule) === 'due' || verification === undefined) {
      const { from, to } = shareOf(schedule)!;
      for (const place of verifiedAt.keys())
        if (place / 100 + Math.ceil(from - place / 100) < to) verifiedAt[place] = minutes;
      verification = { targetId: 't', cursor: to % 1, at: at(minutes), damagedBackups: 0 };
      sweeps++;
    }
    longestMinutes = Math.max(longestMinutes, minutes - Math.min(...verifiedAt));
  }
  expect(longestMinutes).toBeLessThanOrEqual(periodMinutes);
  expect(sweeps).toBeLessThanOrEqual(3 * Math.max(4, verifyDays));
});
