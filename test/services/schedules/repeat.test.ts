import { expect, it } from 'vitest';
import { repeatMs } from '../../../src/services/schedules/repeat.ts';

it.each([
  ['2026-01-31T09:00:00Z', Date.parse('2026-01-31T00:20:00Z')],
  ['2026-02-01T00:30:00Z', Infinity],
])('after a pause until %s, a failed run is repeated only within its period', (resumedAt, expected) => {
  const finishedAt = '2026-01-31T00:10:00Z';
  const last = { startedAt: '2026-01-31T00:00:00Z', finishedAt, succeeded: 1, failed: 1, failures: [] };
  expect(repeatMs({ cron: '@daily', target: {}, runningSince: null, last, resumedAt } as never)).toBe(expected);
});

it.each([
  ['io-error', '2026-01-31T06:00:00Z'],
  ['no-space', '2026-01-31T10:00:00Z'],
])('a run that fails with %s after five hours is repeated at %s', (code, expected) => {
  const times = { startedAt: '2026-01-31T00:00:00Z', finishedAt: '2026-01-31T05:00:00Z' };
  const last = { ...times, succeeded: 1, failed: 1, failures: [{ volume: 'a', error: { code } }] };
  expect(repeatMs({ cron: '@daily', target: {}, runningSince: null, last } as never)).toBe(Date.parse(expected));
});

it.each([
  ['a', Date.parse('2026-01-31T00:20:00Z')],
  [null, Infinity],
])('only the cancellation of the whole run prevents a repeat; cancelled volume: %s', (volume, expected) => {
  const times = { startedAt: '2026-01-31T00:00:00Z', finishedAt: '2026-01-31T00:10:00Z' };
  const last = { ...times, succeeded: 1, failed: 1, failures: [{ volume, error: { code: 'cancelled' } }] };
  expect(repeatMs({ cron: '@daily', target: {}, runningSince: null, last } as never)).toBe(expected);
});
