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

/** A group of which the standby lacks the newest data. */
const lateGroup = z.strictObject({
  /** `LABEL=VALUE`, or the name of a volume without a group. */
  name: z.string(),
  /** A new volume has no replica yet. Only a backup shows the size. */
  volumes: z.array(z.strictObject({ name: z.string(), sizeBytes: counter.nullable(), isNew: z.boolean() })),
  state: z.enum(['awaiting-backup', 'queued', 'copying', 'failed']),
  /** The snapshot time of the group's oldest replica, by the clock of the followed cluster. */
  dataAt: time.nullable(),
  doneBytes: counter,
  totalBytes: counter,
  problem: errorBody.nullable(),
  retryAt: time.nullable(),
});

export const backlog = z.strictObject({
  groups: z.array(lateGroup),
  /** The number of groups that the list omits. */
  moreGroups: counter,
  /** Like `finishedPass`, but without the first copies that take long. */
  updatedPass: counter,
});

export const standbyRecord = standbyDefinition.extend({
  /** The newest run of which every volume has its data here, or newer data. */
  applied: appliedRun.nullable(),
  /** As of the last pass. It may be unfinished. */
  newestRun: z.string().nullable(),
  /** Why the last pass has failed, or why the present one makes no progress. */
  problem: errorBody.nullable(),
  isWaiting: z.boolean(),
  /** A request raises the first. The second reaches it when all that the target had then is applied, or has failed. */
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
  /** Level 8: the store is plain, and the runs of an encrypted cluster have appeared since the standby began. */
  exposesSource: z.literal(true).optional(),
  /** The bandwidth limit. */
  bytesPerSecond: counter.optional(),
  /** As of the last pass before the promotion. */
  backlog: backlog.optional(),
  /** Level 8: set from a recovery until its confirmation. No follower runs meanwhile. */
  awaitsConfirmation: z.literal(true).optional(),
});

export type AppliedRun = Frozen<z.output<typeof appliedRun>>;
export type Backlog = Frozen<z.output<typeof backlog>>;
export type LateGroup = Backlog['groups'][number];
export type Standby = Frozen<z.output<typeof standbyRecord>>;
