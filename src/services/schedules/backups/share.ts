/** Decides which chunks a run verifies. A cursor moves through the chunk names once in each period. */
import { DAY_MS } from '../../../base/index.ts';
import type { Share } from '../../../cluster/backup-worker-methods.ts';
import { latestStartOf, type Schedule } from '../../../registry/index.ts';
import { nextMatchMs } from '../cron.ts';

export const DEFAULT_VERIFY_DAYS = 30;

/** Returns the share of the current run, or null if the schedule verifies nothing. */
export function shareOf(schedule: Schedule): Share | null {
  const { verifyDays = DEFAULT_VERIFY_DAYS, last, target, createdAt } = schedule;
  if (verifyDays === 0) return null;
  const periodMs = verifyDays * DAY_MS;
  const startedAt = latestStartOf(schedule);
  const startedMs = Date.parse(startedAt);
  const untilNextMs = nextMatchMs(schedule, startedMs) - startedMs;
  const previous = last?.verification?.targetId === target?.id ? last?.verification : undefined;
  const { cursor: from, at } = previous ?? { cursor: 0, at: last?.startedAt ?? createdAt };
  if (previous?.at === startedAt) return { from, to: from };
  // The share covers missed runs. A cycle ends one interval early, because a chunk is read only when a run starts.
  const intervalMs = Math.max(startedMs - Date.parse(at), untilNextMs);
  return { from, to: from + (2 * intervalMs >= periodMs ? 1 : intervalMs / (periodMs - intervalMs)) };
}
