import { expect, it } from 'vitest';
import { drawChart } from '../../chaos/process/month/figures/chart.ts';
import { type DayRecord, FIGURE_NAMES, type FigureName, findGrowth } from '../../chaos/process/month/figures/series.ts';

const FIXED: FigureName[] = ['raftFiles', 'longestJournal', 'diskCaches'];

/** All other figures are constant. A null is a day without a measurement. */
function monthWith(name: FigureName, valueOn: (day: number) => number | null): DayRecord[] {
  return Array.from({ length: 30 }, (_, index) => {
    const value = valueOn(index + 1);
    const others = FIGURE_NAMES.filter((other) => other !== name).map((other) => [other, { all: 100 }]);
    const own = value === null ? [] : [[name, { idle: 0, pages: value }]];
    return { day: index + 1, figures: Object.fromEntries([...others, ...own]), context: {} };
  });
}

it('accepts 1.2 times day 15, and names the part that exceeds it', () => {
  expect(findGrowth(monthWith('storeObjects', (day) => (day === 30 ? 120 : 100)))).toEqual([]);
  expect(findGrowth(monthWith('storeObjects', (day) => (day === 30 ? 121 : 100)))).toEqual([
    'Store objects: day 30 has 1.21 times day 15 (pages +21)',
  ]);
});

it.each(FIGURE_NAMES.filter((name) => !FIXED.includes(name)))('detects the steady growth of %s', (name) => {
  expect(findGrowth(monthWith(name, (day) => 50 + day))).toEqual([expect.stringContaining('1.23 times')]);
});

it.each([
  ['liveHeap', 105],
  ['mallocUsed', 110],
] as const)('limits %s to %i percent of day 15', (name, percent) => {
  expect(findGrowth(monthWith(name, (day) => (day === 30 ? percent : 100)))).toEqual([]);
  expect(findGrowth(monthWith(name, (day) => (day === 30 ? percent + 1 : 100)))).toHaveLength(1);
});

it.each([
  ['raftFiles', 36 << 20],
  ['longestJournal', 96 << 10],
  ['diskCaches', 48 << 20],
] as const)('limits %s to %i bytes', (name, limit) => {
  expect(findGrowth(monthWith(name, (day) => (day === 30 ? limit : 100)))).toEqual([]);
  expect(findGrowth(monthWith(name, (day) => (day === 30 ? limit + 1 : limit)))).toHaveLength(1);
});

it('ignores the days before the retention is reached', () => {
  expect(findGrowth(monthWith('raftLog', (day) => (day < 12 ? 1000 : day)))).toHaveLength(1);
});

it.each([null, 0, Number.NaN, Number.POSITIVE_INFINITY])('takes %s for an unknown figure, which fails', (value) => {
  for (const name of ['space', 'longestJournal'] as const)
    for (const unknownDay of [15, 30]) {
      const records = monthWith(name, (day) => (day === unknownDay ? value : 100));
      expect(findGrowth(records)).toEqual([expect.stringContaining('unknown')]);
      expect(drawChart(records)).not.toMatch(/NaN|Infinity/);
    }
});

it('interrupts the line of the chart on an unknown day', () => {
  const [, line] = /"series" d="(.*)"/.exec(drawChart(monthWith('space', (day) => (day === 7 ? null : 2))))!;
  expect(line!.replace(/[^ML]/g, '')).toBe(`M${'L'.repeat(5)}M${'L'.repeat(22)}`);
});
