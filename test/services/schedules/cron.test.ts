import { expect, it, onTestFinished, vi } from 'vitest';
import { describeInterval, describeSpan } from '../../../src/api/text/schedules.ts';
import type { Schedule } from '../../../src/registry/index.ts';
import { checkCron, dueMs, nextMatchMs, nextStartOf, overdueMs } from '../../../src/services/schedules/cron.ts';
import { forecastOf } from '../../../src/services/schedules/forecast.ts';
import { checkTimeZone } from '../../../src/services/schedules/time-zones.ts';
import { definition, NOON } from '../../registry/harness.ts';

const NOON_MS = Date.parse(NOON);
const outcome = { succeeded: 1, failed: 0, pruned: 0, failures: [] };

const scheduleOf = (cron: string, startedAt = NOON): Schedule => ({
  ...definition('s', { cron }),
  runningSince: null,
  last: { startedAt, finishedAt: startedAt, ...outcome },
  lastSuccessAt: startedAt,
});

it.each([
  ['30 2 * * *', '2026-02-01T02:30:00Z', '2026-02-02T02:30:00Z'],
  ['*/5 * * * * *', '2026-01-31T12:00:05Z', '2026-01-31T12:00:10Z'],
  ['0 0 * * mon,fri', '2026-02-02T00:00:00Z', '2026-02-06T00:00:00Z'],
  ['@monthly', '2026-02-01T00:00:00Z', '2026-03-01T00:00:00Z'],
  ['0 0 29 2 *', '2028-02-29T00:00:00Z', '2032-02-29T00:00:00Z'],
])('%s is due at %s and overdue at %s, whatever the time zone of the host', (cron, due, overdue) => {
  vi.stubEnv('TZ', 'Asia/Kolkata');
  onTestFinished(() => void vi.unstubAllEnvs());
  checkCron(cron, NOON_MS);
  expect([dueMs(scheduleOf(cron), NOON_MS), overdueMs(scheduleOf(cron))]).toEqual([due, overdue].map(Date.parse));
});

it.each([
  '',
  '* * * *',
  '0 0 0 1 1 * 2030',
  '61 * * * *',
  '*/0 * * * *',
  '0 0 30 2 *',
  '@reboot',
  '2030-01-01T00:00:00',
])('refuses the expression %j', (cron) =>
  expect(() => checkCron(cron, NOON_MS)).toThrow(expect.objectContaining({ code: 'invalid-argument' })),
);

it('does not repeat a run under a leader whose clock is behind', () => {
  expect(dueMs(scheduleOf('@hourly'), NOON_MS - 90_000)).toBe(NOON_MS + 3_600_000);
  expect(nextStartOf(scheduleOf('@hourly'), NOON_MS - 90_000)).toBe('2026-01-31T12:00:01.000Z');
});

it('resumes after a run under a clock that was far ahead', () => {
  const schedule = scheduleOf('@hourly', '2040-01-01T00:00:00.000Z');
  expect(dueMs(schedule, NOON_MS)).toBe(NOON_MS);
  const hanging = { ...schedule, lastSuccessAt: '2040-01-01T00:00:00.000Z', runningSince: NOON };
  expect(overdueMs(hanging)).toBe(NOON_MS + 2 * 3_600_000);
});

it('does not reuse the start of a run when its wrong date arrives', () => {
  const ahead = '2026-02-01T12:00:00.000Z';
  const corrected = nextStartOf(scheduleOf('@hourly', ahead), NOON_MS);
  expect(corrected).toBe('2026-01-31T12:00:00.001Z');
  expect(nextStartOf(scheduleOf('@hourly', corrected), Date.parse(ahead))).toBe('2026-02-01T12:00:00.001Z');
});

// Berlin's clocks change at 01:00 UTC on March 29 and October 25. All times are in UTC.
it.each([
  ['30 2 * * *', 'Europe/Berlin', '03-28T01:30 03-29T01:00 03-30T00:30'],
  ['30 2,14 * * *', 'Europe/Berlin', '03-28T13:30 03-29T01:00 03-29T12:30'],
  ['0 2,3 * * *', 'Europe/Berlin', '03-28T02:00 03-29T01:00 03-30T00:00'],
  ['30 2,14 * * *', 'Europe/Berlin', '10-24T12:30 10-25T00:30 10-25T13:30'],
  ['30 2 * * *', 'Europe/Berlin', '10-25T01:10 10-26T01:30'],
  ['@hourly', 'Europe/Berlin', '10-24T23:00 10-25T00:00 10-25T01:00 10-25T02:00'],
  ['30 * * * *', 'Europe/Berlin', '03-29T00:30 03-29T01:30 03-29T02:30'],
  ['30 1 * * *', 'America/New_York', '10-31T05:30 11-01T05:30 11-02T06:30'],
  ['@daily', 'America/Santiago', '09-05T04:00 09-06T04:00 09-07T03:00'],
  ['45 1 * * *', 'Australia/Lord_Howe', '04-03T14:45 04-04T14:45 04-05T15:15'],
  ['@hourly', 'Asia/Kathmandu', '01-01T00:00 01-01T00:15'],
  ['@daily', 'Mars/Tharsis', '01-01T00:00 01-02T00:00'],
])('%s in %s runs at %s', (cron, timeZone, runs) => {
  const times = runs.split(' ').map((time) => new Date(`2026-${time}Z`));
  const following = times.slice(0, -1).map((time) => new Date(nextMatchMs({ cron, timeZone }, time.getTime())));
  expect(following).toEqual(times.slice(1));
});

it.each(['', 'Athens', 'Europe/Atlantis', 'BST', '+02:00'])('refuses the time zone %j', (zone) =>
  expect(() => checkTimeZone(zone)).toThrow(expect.objectContaining({ code: 'invalid-argument' })),
);

it.each([
  ['30 2 * * *', { keep: 14, timeZone: 'Europe/Berlin' }, 'every day', 'about 14 days'],
  ['30 2 * * ? *', { keep: 14 }, 'every hour', 'about 14 hours'],
  ['@hourly', { keep: 24 }, 'every hour', 'about 1 day'],
  ['*/5 * * * *', { keepDaily: 7, keepWeekly: 4 }, 'every 5 minutes', 'about 28 days'],
  ['0 2 * * mon-fri', { keepDaily: 10 }, 'at intervals of 1 day to 3 days', 'about 14 days'],
  ['@weekly', { keepDaily: 7 }, 'every 7 days', 'about 49 days'],
  ['@daily', { keepMonthly: 12 }, 'every day', 'about 12 months'],
  ['0 0 29 2 *', { keep: 1000 }, 'every 1461 days', 'about 4000 years'],
])('%s with %j runs %s, and keeps %s', (cron, settings, interval, span) => {
  const forecast = forecastOf({ ...scheduleOf(cron), ...settings }, NOON_MS);
  expect([describeInterval(forecast), describeSpan(forecast)]).toEqual([interval, span]);
});
