/** The stored form of a standby. A cluster has at most one. */
import { z } from 'zod';
import { counter, errorBody, type Frozen, time } from '../records.ts';
import { scheduleTarget } from '../schedules/records.ts';

export const standbyDefinition = z.strictObject({
  /** Random. It also identifies the promotion. */
  standbyId: z.string(),
  target: scheduleTarget,
  /** The name of the followed schedule. */
  schedule: z.string(),
  /** The followed cluster. Null until the target has a run. */
  clusterId: z.string().nullable(),
  createdAt: time,
});

export const appliedRun = z.strictObject({
  run: z.string(),
  /** By the clock of the followed cluster. */
  startedAt: time,
  appliedAt: time,
  /** A longer lag is a health finding. */
  allowedLagMs: counter,
});

export const standbyRecord = standbyDefinition.extend({
  /** The newest run of which every volume has its data here, or newer data. */
  applied: appliedRun.nullable(),
  /** As of the last pass. It may be unfinished. */
  newestRun: z.string().nullable(),
  /** Why the last pass has failed, or why the present one makes no progress. */
  problem: errorBody.nullable(),
  isWaiting: z.boolean(),
  /** A request raises the first. The second reaches it when a pass that started afterwards has ended. */
  wantedPass: counter,
  finishedPass: counter,
  promotion: z
    .strictObject({
      promotedAt: time,
      isRecorded: z.boolean(),
      /** The promotions that had superseded this cluster's schedules when this one began. A failback reverses them. */
      earlierIds: z.array(z.string()),
    })
    .nullable(),
});

export type AppliedRun = Frozen<z.output<typeof appliedRun>>;
export type Standby = Frozen<z.output<typeof standbyRecord>>;
