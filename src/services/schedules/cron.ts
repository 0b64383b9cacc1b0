/** When schedules are due. Cron expressions are in UTC, and have five fields, or six with the seconds first. */
import { Cron } from 'croner';
import { ArchipelagoError, BoundedMap } from '../../base/index.ts';
import { latestStartOf, type Schedule } from '../../registry/index.ts';

/** A start that is further in the future was recorded with a wrong clock, and must not suspend the schedule. */
const MAX_CLOCK_SKEW_MS = 3_600_000;
/** Each health assessment needs three matches of each schedule, and parsing an expression is slow. */
const matches = new BoundedMap<string, number>(2048);

/** Throws `invalid-argument` unless the expression matches some future time. */
export function checkCron(expression: string, wallMs: number): void {
  const problem = cronProblem(expression, wallMs);
  if (problem === null) return;
  throw new ArchipelagoError('invalid-argument', `the cron expression '${expression}' is invalid: ${problem}`, {
    hint: "write MINUTE HOUR DAY MONTH WEEKDAY in UTC, such as '30 2 * * *', or @hourly, @daily, @weekly or @monthly",
  });
}

function cronProblem(expression: string, wallMs: number): string | null {
  // Croner would take a text with a colon for a single date.
  if (!/^(@\w+|[^\s:]+( +[^\s:]+){4,5})$/.test(expression)) return 'it must have five fields, or six with seconds';
  try {
    return Number.isFinite(nextMatchMs(expression, wallMs)) ? null : 'it matches no date';
  } catch (error) {
    return (error as Error).message.replace(/^CronPattern: /, '');
  }
}

function nextMatchMs(expression: string, afterMs: number): number {
  const key = `${afterMs} ${expression}`;
  const known = matches.get(key);
  if (known !== undefined) return known;
  const matchMs = new Cron(expression, { utcOffset: 0 }).nextRun(new Date(afterMs))?.getTime() ?? Infinity;
  matches.set(key, matchMs);
  return matchMs;
}

/** Returns when the next run is due. After an outage that time has passed, and one run replaces all missed ones. */
export function dueMs(schedule: Schedule, wallMs: number): number {
  const latestMs = Date.parse(latestStartOf(schedule));
  return latestMs > wallMs + MAX_CLOCK_SKEW_MS ? wallMs : nextMatchMs(schedule.cron, latestMs);
}

/** Returns the time from which the last success is too old: when the second run after it is due. */
export function overdueMs({ cron, lastSuccessAt, createdAt }: Schedule): number {
  return nextMatchMs(cron, nextMatchMs(cron, Date.parse(lastSuccessAt ?? createdAt)));
}

/** Returns the start time of a new run. It identifies the run, so it is a whole second after the previous start. */
export function nextStartOf({ last }: Schedule, wallMs: number): string {
  const earliestMs = last === null ? 0 : Date.parse(last.startedAt) + 1000;
  const secondMs = wallMs - (wallMs % 1000);
  return new Date(earliestMs > wallMs + MAX_CLOCK_SKEW_MS ? secondMs : Math.max(secondMs, earliestMs)).toISOString();
}
