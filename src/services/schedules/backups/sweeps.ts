/** Decides which runs sweep the whole target: they look for all chunks of their backups, verify a share, and prune. */
import { DAY_MS } from '../../../base/index.ts';
import type { Maintenance, Share, Sweep } from '../../../cluster/backup-worker-methods.ts';
import { latestStartOf, type Schedule } from '../../../registry/index.ts';
import { intervalMs, nextMatchMs } from '../cron.ts';
import type { ScheduledRun } from '../run.ts';
import { DEFAULT_VERIFY_DAYS } from './share.ts';

/** Only a schedule whose next run follows sooner defers its sweeps. */
const FREQUENT_MS = 3_600_000;
/** With fewer, a verification cycle could not end within its period. */
const SWEEPS_PER_PERIOD = 4;

export const isFrequent = (schedule: Schedule) =>
  intervalMs(schedule, Date.parse(latestStartOf(schedule))) < FREQUENT_MS;

/** The sweep of a replaced target does not count. */
export const unfinishedSweepOf = ({ unfinishedSweep: sweep, target }: Schedule) =>
  sweep?.targetId === target?.id ? sweep : undefined;

/** Returns the state of the verification after a run's sweep, or null if the schedule verifies nothing. */
export function verificationOf(run: ScheduledRun, share: Share | null, { verification }: Maintenance) {
  if (share === null || verification === null) return null;
  const chunks = (share.from === share.to && run.outcome.verification?.chunks) || verification.chunks;
  return { targetId: run.schedule.target!.id, cursor: share.to % 1, at: run.id.startedAt, ...verification, chunks };
}

/** Returns undefined for a schedule that never defers. A new leader gets the same result from the record. */
export function sweepOf(schedule: Schedule): Sweep | undefined {
  const { last, verifyDays = DEFAULT_VERIFY_DAYS, createdAt, target } = schedule;
  if (last === null || !isFrequent(schedule)) return undefined;
  const [previousMs, startedMs] = [Date.parse(last.startedAt), Date.parse(latestStartOf(schedule))];
  // A failure may come from damage or a full target.
  if (last.failures.length > 0 || last.verification?.damagedBackups || last.bases?.targetId !== target?.id)
    return 'due';
  const isManual = startedMs < nextMatchMs(schedule, previousMs);
  const sweepMs = Math.min(DAY_MS, (verifyDays * DAY_MS) / SWEEPS_PER_PERIOD || DAY_MS);
  const periodOf = (atMs: number) => Math.floor((atMs - Date.parse(createdAt)) / sweepMs);
  return isManual || periodOf(startedMs) !== periodOf(previousMs) ? 'due' : 'deferred';
}
