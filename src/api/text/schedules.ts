/** Descriptions of schedules, for the CLI, the dashboard and errors. The browser loads this file. */
import type { BusyGroups, ScheduleForecast, ScheduleView } from '../schedules.ts';
import { DAY_MS } from './quantities.ts';

type KeepRules = Partial<Pick<ScheduleView, (typeof KEEP_RULES)[number]>>;

export const KEEP_RULES = ['keep', 'keepDaily', 'keepWeekly', 'keepMonthly'] as const;

/** The command-line option for each field of a request. */
export const SCHEDULE_FLAGS = {
  labels: '--label',
  all: '--all',
  groupBy: '--group-by',
  cron: '--cron',
  timeZone: '--time-zone',
  keep: '--keep',
  keepDaily: '--keep-daily',
  keepWeekly: '--keep-weekly',
  keepMonthly: '--keep-monthly',
  keepRemovedDays: '--keep-removed',
  target: '--to',
  key: '--key-file',
  allowPlain: '--allow-plain',
  parallel: '--parallel',
  bytesPerSecond: '--bandwidth',
  chunkBytes: '--chunk-size',
  verifyDays: '--verify-every',
  paused: '--paused',
} as const;

const EXACT_UNITS = Object.entries({ day: DAY_MS, hour: 3_600_000, minute: 60_000, second: 1000 });
const ROUGH_UNITS = [...Object.entries({ year: 365.25 * DAY_MS, month: 30.44 * DAY_MS }), ...EXACT_UNITS];

const counted = (count: number, noun: string) => `${count} ${noun}${count === 1 ? '' : 's'}`;

export const nounOf = ({ target }: Pick<ScheduleView, 'target'>) => (target === null ? 'snapshot' : 'backup');

/** Returns the options that set a retention: `--keep 3 --keep-daily 7`. */
export function retentionFlags(rules: KeepRules): string {
  return KEEP_RULES.flatMap((name) => (rules[name] ? `${SCHEDULE_FLAGS[name]} ${rules[name]}` : [])).join(' ');
}

/** Returns `14 backups`, or `3 latest, 7 daily and 4 weekly backups`. */
export function describeRetention(view: ScheduleView): string {
  const counts = { latest: view.keep, daily: view.keepDaily, weekly: view.keepWeekly, monthly: view.keepMonthly };
  const rules = Object.entries(counts).filter((rule): rule is [string, number] => rule[1] != null);
  const parts = rules.map(([kind, count]) => (kind === 'latest' && rules.length === 1 ? count : `${count} ${kind}`));
  const total = rules.reduce((sum, [, count]) => sum + count, 0);
  return `${parts.join(', ').replace(/, (?=[^,]*$)/, ' and ')} ${nounOf(view)}${total === 1 ? '' : 's'}`;
}

/** Returns `every hour`, or `at intervals of 1 day to 3 days`. */
export function describeInterval({ minIntervalMs, maxIntervalMs }: ScheduleForecast): string {
  if (minIntervalMs === maxIntervalMs) return `every ${exactDuration(minIntervalMs).replace(/^1 (?=\w+$)/, '')}`;
  return `at intervals of ${exactDuration(minIntervalMs)} to ${exactDuration(maxIntervalMs)}`;
}

/** Returns `about 14 days`. */
export function describeSpan({ keptSpanMs }: ScheduleForecast): string {
  const [unit, unitMs] = ROUGH_UNITS.find(([, eachMs]) => keptSpanMs >= 2.9 * eachMs) ?? ROUGH_UNITS.at(-1)!;
  const isWhole = EXACT_UNITS.some(([, eachMs]) => keptSpanMs === eachMs || keptSpanMs === 2 * eachMs);
  return `about ${isWhole ? exactDuration(keptSpanMs) : counted(Math.round(keptSpanMs / unitMs), unit)}`;
}

function exactDuration(durationMs: number): string {
  const parts = EXACT_UNITS.flatMap(([unit, unitMs], place) => {
    const count = Math.floor((durationMs % (EXACT_UNITS[place - 1]?.[1] ?? Infinity)) / unitMs);
    return count === 0 ? [] : counted(count, unit);
  });
  return parts.join(' ');
}

/** Returns `big`, or `vm=db (db-data, db-log)`. */
export function describeBusyGroup({ label, volumes }: BusyGroups['groups'][number]): string {
  return label === null ? volumes.join(', ') : `${label} (${volumes.join(', ')})`;
}

export function stateOf({ all, paused, runningSince, lastRun, overdue, pruningSuspended, supersededBy }: ScheduleView) {
  if (supersededBy) return 'superseded';
  if (paused) return 'paused';
  if (runningSince !== null) return 'running';
  if (lastRun?.failures.length) return 'failed';
  if (lastRun?.busy) return 'slow group';
  if (overdue) return 'overdue';
  if (lastRun?.verification?.damagedBackups) return 'damaged';
  if (pruningSuspended) return 'not pruning';
  if (lastRun === null) return 'new';
  return lastRun.succeeded === 0 && !all ? 'no volumes' : 'ok';
}
