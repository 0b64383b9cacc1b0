/** When schedules are due. Cron expressions have five fields, or six with the seconds first. */
import { Cron, type CronOptions, CronPattern } from 'croner';
import { ArchipelagoError, BoundedMap } from '../../base/index.ts';
import { latestStartOf, type Schedule } from '../../registry/index.ts';
import { fromLocalMs, isKnownZone, toLocalMs } from './time-zones.ts';

type Timing = Pick<Schedule, 'cron' | 'timeZone'>;

/** A start that is further in the future was recorded with a wrong clock, and must not suspend the schedule. */
const MAX_CLOCK_SKEW_MS = 3_600_000;
/** Each health assessment needs three matches of each schedule, and parsing an expression is slow. */
const matches = new BoundedMap<string, number>(2048);

/** Throws `invalid-argument` unless the expression matches some future time. */
export function checkCron(expression: string, wallMs: number): void {
  const problem = cronProblem(expression, wallMs);
  if (problem === null) return;
  throw new ArchipelagoError('invalid-argument', `the cron expression '${expression}' is invalid: ${problem}`, {
    hint: "write MINUTE HOUR DAY MONTH WEEKDAY, such as '30 2 * * *', or @hourly, @daily, @weekly or @monthly",
  });
}

function cronProblem(expression: string, wallMs: number): string | null {
  // Croner would take a text with a colon for a single date.
  if (!/^(@\w+|[^\s:]+( +[^\s:]+){4,5})$/.test(expression)) return 'it must have five fields, or six with seconds';
  try {
    return Number.isFinite(nextMatchMs({ cron: expression }, wallMs)) ? null : 'it matches no date';
  } catch (error) {
    return (error as Error).message.replace(/^CronPattern: /, '');
  }
}

/**
 * Returns a function for the first match after a time. If this node lacks the rules of the time zone, it uses UTC: a
 * run at another hour is better than none.
 */
export function matcherOf({ cron, timeZone }: Timing): (afterMs: number) => number {
  const matcher = (options: CronOptions) => {
    const pattern = new Cron(cron, options);
    return (afterMs: number) => pattern.nextRun(new Date(afterMs))?.getTime() ?? Infinity;
  };
  const nextInUtc = matcher({ utcOffset: 0 });
  if (timeZone === undefined || !isKnownZone(timeZone)) return nextInUtc;
  // An expression for every hour keeps its interval when the clocks change.
  if (new CronPattern(cron).hour.every(Boolean)) return matcher({ timezone: timeZone });
  // Any other runs once for each local time. Croner would skip 02:30 of '30 2,14 * * *' in spring, and double it later.
  return (afterMs) => {
    for (let localMs = toLocalMs(afterMs, timeZone); ; ) {
      localMs = nextInUtc(localMs);
      const matchMs = localMs === Infinity ? localMs : fromLocalMs(localMs, timeZone);
      if (matchMs > afterMs) return matchMs;
    }
  };
}

export function nextMatchMs(timing: Timing, afterMs: number): number {
  const key = `${afterMs} ${timing.timeZone} ${timing.cron}`;
  const known = matches.get(key);
  if (known !== undefined) return known;
  const matchMs = matcherOf(timing)(afterMs);
  matches.set(key, matchMs);
  return matchMs;
}

/** Returns the time between the next two matches. */
export function intervalMs(timing: Timing, afterMs: number): number {
  const nextMs = nextMatchMs(timing, afterMs);
  return nextMatchMs(timing, nextMs) - nextMs;
}

/**
 * Returns when the next run is due, or Infinity during a pause. After an outage that time has passed, and one run
 * replaces all missed ones.
 */
export function dueMs(schedule: Schedule, wallMs: number): number {
  if (schedule.paused) return Infinity;
  const startedAt = latestStartOf(schedule);
  const latestMs = Math.max(Date.parse(startedAt), Date.parse(schedule.resumedAt ?? startedAt));
  return latestMs > wallMs + MAX_CLOCK_SKEW_MS ? wallMs : nextMatchMs(schedule, latestMs);
}

/** Returns when the second run after the last success, or after a later pause, is due. Infinity during a pause. */
export function overdueMs(schedule: Schedule): number {
  if (schedule.paused) return Infinity;
  const { resumedAt, lastSuccessAt, createdAt, runningSince, last } = schedule;
  // A run that only omits slow groups is on time. Those have their own finding.
  const servedAt = last?.busy && last.failures.length === 0 ? last.finishedAt : lastSuccessAt;
  const sinceMs = Date.parse(resumedAt ?? servedAt ?? createdAt);
  // A success that is dated after a later run was recorded with a wrong clock.
  const laterMs = Date.parse(runningSince ?? last?.finishedAt ?? createdAt);
  const isWrong = resumedAt === undefined && (runningSince ?? last) !== null && sinceMs > laterMs + MAX_CLOCK_SKEW_MS;
  return nextMatchMs(schedule, nextMatchMs(schedule, isWrong ? laterMs : sinceMs));
}

/**
 * Returns the start time of a new run, at least a second after the previous one. It identifies the run, so its
 * milliseconds count how often the clock was set back: a run must not pass for one that a wrong clock has dated alike.
 */
export function nextStartOf({ last }: Schedule, wallMs: number): string {
  const earliestMs = last === null ? 0 : Date.parse(last.startedAt) + 1000;
  const wasSetBack = earliestMs > wallMs + MAX_CLOCK_SKEW_MS;
  const startMs = wallMs - (wallMs % 1000) + ((earliestMs + Number(wasSetBack)) % 1000);
  return new Date(wasSetBack ? startMs : Math.max(startMs, earliestMs)).toISOString();
}
