/** The stored form of a schedule. The rules of `records.ts` apply. */
import { z } from 'zod';
import { counter, errorBody, type Frozen, labels, type scheduleRun, time } from './records.ts';

export const scheduleDefinition = z.strictObject({
  /** Random, so a later schedule of the same name has another one, also after a recovery. */
  scheduleId: z.string(),
  name: z.string(),
  /** The schedule covers the volumes that have all of these labels. */
  labels,
  cron: z.string(),
  /** The number of snapshots or backups to keep of each volume. */
  keep: z.int().min(1),
  /** Null for a snapshot schedule. The id distinguishes the target from another directory at the same path. */
  target: z.strictObject({ location: z.string(), id: z.string() }).nullable(),
  createdAt: time,
});

export const runOutcome = z.strictObject({
  /** The volumes that got their snapshot or backup. */
  succeeded: counter,
  /** The volumes that did not. */
  failed: counter,
  pruned: counter,
  /** The first errors; none after a success. `volume` is null for an error of the whole run. */
  failures: z.array(z.strictObject({ volume: z.string().nullable(), error: errorBody })),
});

export const scheduleRecord = z.strictObject({
  ...scheduleDefinition.shape,
  /** The start of the unfinished run, which every new leader continues. */
  runningSince: time.nullable(),
  last: z.strictObject({ startedAt: time, finishedAt: time, ...runOutcome.shape }).nullable(),
  lastSuccessAt: time.nullable(),
  /** Set from a recovery until an operator sets `keep` again. */
  pruningSuspended: z.literal(true).optional(),
});

export type RunOutcome = Frozen<z.output<typeof runOutcome>>;
export type Schedule = Frozen<z.output<typeof scheduleRecord>>;
export type ScheduleRun = Frozen<z.output<typeof scheduleRun>>;

/** Returns the start of the latest run or, before the first one, the creation time. */
export function latestStartOf({ runningSince, last, createdAt }: Schedule): string {
  return runningSince ?? last?.startedAt ?? createdAt;
}
