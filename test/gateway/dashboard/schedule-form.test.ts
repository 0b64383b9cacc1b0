import { expect, it } from 'vitest';
import type { ScheduleView } from '../../../src/api/admin.ts';
import { changesOf, valuesOf } from '../../../src/gateway/dashboard/web/pages/schedules/form.ts';

const settings = { labels: { a: 'b', c: 'd' }, cron: '@daily', keep: 7, target: '/b', bytesPerSecond: 20_000_001 };
const initial = valuesOf(settings as unknown as ScheduleView);

it.each([
  [{}, {}],
  [
    { keep: '', keepDaily: '7', verifyDays: '0' },
    { keep: null, keepDaily: 7, verifyDays: 0 },
  ],
  [{ bytesPerSecond: '1.5 MiB/s' }, { bytesPerSecond: 3 << 19 }],
  [{ scope: 'all' }, { all: true }],
  [{ labels: ' a=x \n' }, { labels: { a: 'x' } }],
])('the edit %j sends only %j', (edit, changes) =>
  expect(changesOf({ ...initial, ...edit }, initial)).toStrictEqual(changes),
);

it('does not clear the settings whose fields the form lacks', () => {
  expect(changesOf({ keep: '3' }, initial)).toStrictEqual({ keep: 3 });
});
