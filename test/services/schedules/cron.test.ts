import { expect, it, onTestFinished, vi } from 'vitest';
import type { Schedule } from '../../../src/registry/index.ts';
import { checkCron, dueMs, nextStartOf, overdueMs } from '../../../src/services/schedules/cron.ts';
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
  expect([dueMs(schedule, NOON_MS), nextStartOf(schedule, NOON_MS)]).toEqual([NOON_MS, NOON]);
});
