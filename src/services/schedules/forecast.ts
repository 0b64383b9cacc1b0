/** What the settings of a schedule amount to, so that a mistyped expression is noticed before it prunes anything. */
import type { ScheduleForecast } from '../../api/schedules.ts';
import { DAY_MS } from '../../base/index.ts';
import type { Schedule } from '../../registry/index.ts';
import { dueMs, matcherOf, nextMatchMs } from './cron.ts';
import { CALENDAR_RULES } from './retention.ts';

const NEXT_RUNS = 3;
const INTERVAL_SAMPLES = 200;
/** Expressions repeat every year, apart from weekdays and leap days. */
const HORIZON_MS = 365 * DAY_MS;
/** An estimate takes hundreds of matches, and `schedule run` polls. Each change of a schedule replaces its record. */
const estimates = new WeakMap<Schedule, Omit<ScheduleForecast, 'nextRuns'>>();

export function forecastOf(schedule: Schedule, wallMs: number): ScheduleForecast {
  if (!estimates.has(schedule)) estimates.set(schedule, estimate(schedule, wallMs));
  return { nextRuns: schedule.paused ? [] : nextRuns(schedule, wallMs), ...estimates.get(schedule)! };
}

function estimate(schedule: Schedule, wallMs: number) {
  // In UTC, because a change of the offset does not make a daily schedule irregular.
  const next = matcherOf({ cron: schedule.cron });
  const firstMs = next(wallMs);
  const intervals = stepsOf(firstMs, INTERVAL_SAMPLES, next);
  const spans = CALENDAR_RULES.map(({ name, endOf }) => {
    const nextPeriod = (timeMs: number) => next(endOf(Math.floor(timeMs / DAY_MS)) * DAY_MS - 1000);
    return spanMs(nextPeriod(firstMs), schedule[name], nextPeriod);
  });
  return {
    minIntervalMs: Math.min(...intervals),
    maxIntervalMs: Math.max(...intervals),
    keptSpanMs: Math.max(spanMs(firstMs, schedule.keep, next), ...spans),
  };
}

function nextRuns(schedule: Schedule, wallMs: number): string[] {
  const times = [Math.max(dueMs(schedule, wallMs), wallMs - (wallMs % 1000))];
  while (times.length < NEXT_RUNS) times.push(nextMatchMs(schedule, times.at(-1)!));
  return times.map((timeMs) => new Date(timeMs).toISOString());
}

/** Returns the length of `count` steps. Beyond the horizon, it extrapolates. */
function spanMs(startMs: number, count: number | undefined, step: (timeMs: number) => number): number {
  if (count === undefined) return 0;
  const steps = stepsOf(startMs, count, step);
  return Math.round((steps.reduce((sum, stepMs) => sum + stepMs) / steps.length) * count);
}

function stepsOf(startMs: number, count: number, step: (timeMs: number) => number): number[] {
  const steps: number[] = [];
  for (let timeMs = startMs; steps.length < count && timeMs < startMs + HORIZON_MS; timeMs += steps.at(-1)!)
    steps.push(step(timeMs) - timeMs);
  return steps;
}
