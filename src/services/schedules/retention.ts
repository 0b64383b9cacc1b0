/** Which runs a retention keeps. It is the same for snapshots and backups. */
import { DAY_MS } from '../../base/index.ts';
import type { Retention } from '../../registry/index.ts';
import { toLocalMs } from './time-zones.ts';

/** Each rule identifies the period of a day by the first day after that period. Days count from 1970-01-01. */
export const CALENDAR_RULES = [
  { name: 'keepDaily', endOf: (day: number) => day + 1 },
  // Weeks start on Monday, and day 4 was one.
  { name: 'keepWeekly', endOf: (day: number) => Math.floor((day + 3) / 7) * 7 + 4 },
  { name: 'keepMonthly', endOf: firstOfNextMonth },
] as const;

/**
 * Returns the runs to keep, given the starts of those that a volume has, oldest first. A run stays if any rule keeps
 * it. A calendar rule keeps the last run of each period, and counts only periods with a run, so an outage of any length
 * removes nothing. Every rule keeps the newest run.
 */
export function applyRetention(runStarts: readonly string[], retention: Retention): Set<string> {
  // A manifest may have any text as its run. One that is no time neither counts nor expires.
  const isTime = (start: string) => !Number.isNaN(Date.parse(start));
  const newestFirst = runStarts.filter(isTime).reverse();
  const kept = new Set([...newestFirst.slice(0, retention.keep ?? 1), ...runStarts.filter((start) => !isTime(start))]);
  for (const { name, endOf } of CALENDAR_RULES) {
    let remaining = retention[name] ?? 0;
    let newer = Infinity;
    for (const start of newestFirst) {
      if (remaining === 0) break;
      const period = endOf(Math.floor(toLocalMs(Date.parse(start), retention.timeZone) / DAY_MS));
      if (period !== newer) kept.add(start);
      // Where the dates go back, one of the two periods is that of a wrong clock, and must not displace a real one.
      if (period < newer) remaining--;
      newer = period;
    }
  }
  return kept;
}

function firstOfNextMonth(day: number): number {
  const date = new Date(day * DAY_MS);
  return Date.UTC(date.getUTCFullYear(), date.getUTCMonth() + 1) / DAY_MS;
}
