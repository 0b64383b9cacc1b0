/**
 * Repeats of a failed backup run.
 *
 * Invariant: a repeat is the same run, under the same start time. It therefore skips the volumes that have their
 * backup, and retention counts it once. It also gives new data that date, so it is planned only within the period of
 * the run, before the next match of the schedule.
 */
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { latestStartOf, type RunOutcome, type Schedule } from '../../registry/index.ts';
import { nextMatchMs } from './cron.ts';
import type { StartCommand } from './run.ts';

/** The delay is the time since the start of the run, within these limits, so it doubles with each repeat. */
const DELAY_MS = { least: 30_000, most: 3_600_000 };

export const ranOutOfSpace = ({ failures }: RunOutcome) => failures.some(({ error }) => error.code === 'no-space');

export const hasOnlyVolumeErrors = ({ failed, failures }: RunOutcome) =>
  failed > 0 && failures.every(({ volume }) => volume !== null);

/** A run is repeated if it was not cancelled, and has an error that can end without an operator. */
function isRepeatable({ succeeded, failed, failures }: RunOutcome): boolean {
  if (failed > 0) return !failures.some(({ volume, error }) => volume === null && error.code === 'cancelled');
  const codes = failures.map(({ error }) => error.code);
  // Once volumes are stored, these codes stand for suspended pruning and for a damaged manifest.
  const needsOperator = (code: string) => succeeded > 0 && (code === 'conflict' || code === 'corrupt');
  return !codes.includes('cancelled') && !codes.every(needsOperator);
}

/** Returns when the last run is repeated, or Infinity. */
export function repeatMs(schedule: Schedule): number {
  const { target, last, runningSince } = schedule;
  if (target === null || last === null || runningSince !== null || schedule.paused) return Infinity;
  if (hasLapsed(schedule) || !isRepeatable(last)) return Infinity;
  const finishedMs = Date.parse(last.finishedAt);
  // Each attempt at a volume that does not fit fills the target again.
  const mostMs = ranOutOfSpace(last) ? Infinity : DELAY_MS.most;
  const atMs = finishedMs + Math.min(Math.max(finishedMs - Date.parse(last.startedAt), DELAY_MS.least), mostMs);
  return atMs < nextMatchMs(schedule, Date.parse(last.startedAt)) ? atMs : Infinity;
}

/** Reopens the last run, which the leader then continues. */
export async function repeatRun(
  cluster: ClusterAccess,
  schedule: Schedule,
  command: StartCommand = { type: 'beginRun' },
): Promise<Schedule> {
  const { scheduleId, name, last } = schedule;
  if (last === null || last.failures.length === 0 || hasLapsed(schedule))
    throw new ArchipelagoError('conflict', `the schedule '${name}' has no failed run in the current period`, {
      hint: `start a new run with \`archipelago schedule run ${name}\``,
    });
  return cluster.propose({ ...command, run: { scheduleId, startedAt: last.startedAt }, after: last.startedAt });
}

/** Returns true if the period of the last run has ended during a pause. A repeat would give new data that old date. */
function hasLapsed(schedule: Schedule): boolean {
  const { resumedAt } = schedule;
  return resumedAt !== undefined && nextMatchMs(schedule, Date.parse(latestStartOf(schedule))) <= Date.parse(resumedAt);
}
