import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Retention } from '../../../src/registry/index.ts';
import { applyRetention } from '../../../src/services/schedules/retention.ts';

const HOUR_MS = 3_600_000;
/** Runs are written as MM-DDTHH of 2026, in UTC. January 5 is a Monday. */
const kept = (runs: string, retention: Retention) => {
  const starts = runs.split(' ').map((run) => `2026-${run}:00:00.000Z`);
  return Array.from(applyRetention(starts, retention), (start) => start.slice(5, 13))
    .sort()
    .join(' ');
};

it.each<[string, Retention, string, string]>([
  ['the last runs, whatever their dates', { keep: 2 }, '12-01T01 01-02T01 01-01T02', '01-01T02 01-02T01'],
  ['the last run of each day', { keepDaily: 7 }, '01-01T00 01-01T23 01-02T00 01-02T01', '01-01T23 01-02T01'],
  ['days from before an outage', { keepDaily: 3 }, '01-01T00 01-02T00 01-03T00 09-01T00', '01-02T00 01-03T00 09-01T00'],
  ['weeks that end on Sunday', { keepWeekly: 9 }, '01-03T12 01-04T23 01-05T00 01-11T00', '01-04T23 01-11T00'],
  ['months', { keepMonthly: 2 }, '01-31T00 02-01T00 02-28T23 03-01T00', '02-28T23 03-01T00'],
  [
    'a run for several rules at once',
    { keep: 2, keepDaily: 2, keepMonthly: 2 },
    '01-30T00 01-31T00 02-01T00 02-02T00 02-03T00 02-03T01 02-03T02',
    '01-31T00 02-02T00 02-03T01 02-03T02',
  ],
  [
    'real months beside a wrong date',
    { keepMonthly: 2 },
    '01-31T00 02-28T00 03-09T00 02-01T00',
    '02-01T00 02-28T00 03-09T00',
  ],
  ['local months', { keepMonthly: 9, timeZone: 'Asia/Tokyo' }, '01-31T14 01-31T15 02-01T00', '01-31T14 02-01T00'],
  [
    'one run of a day with 25 hours',
    { keepDaily: 9, timeZone: 'Europe/Berlin' },
    '10-24T21 10-24T22 10-25T22 10-25T23',
    '10-24T21 10-25T22 10-25T23',
  ],
])('keeps %s', (_, retention, runs, expected) => expect(kept(runs, retention)).toBe(expected));

it('does not split the week around New Year', () => {
  const starts = ['2025-12-28T00:00:00Z', '2025-12-31T00:00:00Z', '2026-01-01T00:00:00Z'];
  expect(applyRetention(starts, { keepWeekly: 2 })).toEqual(new Set([starts[0], starts[2]]));
});

it('fails instead of guessing the days of an unknown time zone', () => {
  expect(() => kept('01-01T00', { keepDaily: 1, timeZone: 'Mars/Tharsis' })).toThrow(/no rules for the time zone/);
});

it('does not let a run without a valid time displace another', () => {
  const starts = ['2026-01-01T00:00:00Z', 'never'];
  expect(applyRetention(starts, { keepDaily: 1, timeZone: 'Asia/Tokyo' })).toEqual(new Set(starts));
});

it('never prunes a run that it would keep later', () => {
  const count = fc.integer({ min: 1, max: 4 });
  const timeZone = fc.constantFrom('America/Santiago', 'Asia/Kathmandu');
  const rules = { keep: count, keepDaily: count, keepWeekly: count, keepMonthly: count, timeZone };
  const gaps = fc.array(fc.constantFrom(1, 7, 24, 24, 400), { minLength: 40, maxLength: 40 });
  const property = fc.property(fc.record(rules, { requiredKeys: [] }), gaps, (retention, hours) => {
    let timeMs = Date.UTC(2026, 0);
    const all: string[] = [];
    let left: string[] = [];
    for (const gap of hours) {
      timeMs += gap * HOUR_MS;
      all.push(new Date(timeMs).toISOString());
      left = [...applyRetention([...left, all.at(-1)!], retention)].sort();
    }
    expect(new Set(left)).toEqual(applyRetention(all, retention));
  });
  fc.assert(property, { seed: 1, numRuns: 50 });
});
