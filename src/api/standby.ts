/** Operations of a standby: a cluster that follows the backups of another one, and can take over its volumes. */

import { bandwidthFields } from './backups/backups.ts';
import { allowPlainStore, restoredItem } from './backups/restore-views.ts';
import { backupId } from './backups/views.ts';
import { errorBody, queryFlag, timestamp } from './fields.ts';
import type { Infer, Operations, Zod } from './operation.ts';
import { targetKey } from './schedules.ts';
import { replacementFields } from './volumes/replacements.ts';

/** One command clones them. */
export const MAX_DRILL_VOLUMES = 2000;

export type LateGroupView = Infer<typeof lateGroup>;
const lateGroup = (z: Zod) =>
  z.object({
    name: z.string().describe('LABEL=VALUE, after the account if it has one; or the name of a volume without a group'),
    volumes: z.array(
      z.object({
        name: z.string(),
        size: z.number().nullable().describe('null before its first backup'),
        new: z.boolean().describe('it has no replica'),
      }),
    ),
    state: z.enum(['awaiting-backup', 'queued', 'copying', 'failed']),
    firstCopy: z.boolean().describe('it has a new volume'),
    lagSeconds: z.number().nullable().describe('the age of its replicas; null if it has none'),
    doneBytes: z.number(),
    totalBytes: z.number().describe('the data of its backups; in a first copy, only that of the new volumes'),
    problem: errorBody(z).nullable().describe('why the last attempt has failed'),
    retryAt: timestamp(z).nullable(),
  });

export type StandbySummary = Infer<typeof standbySummary>;
const standbySummary = (z: Zod) =>
  z.object({
    state: z.enum(['none', 'following', 'promoted']),
    target: z.string().nullable(),
    targetId: z.string().nullable(),
    schedule: z.string().nullable(),
    sourceClusterId: z.string().nullable().describe('the followed cluster; null until the target has a run'),
    appliedRun: backupId(z).nullable().describe('every volume has the data of this run, or of a later one'),
    appliedRunAt: timestamp(z).nullable().describe('its start'),
    pendingRun: backupId(z).nullable().describe('a newer run that is unfinished, or could not be applied'),
    lagSeconds: z.number().nullable().describe('its age; null before the first run, and after the promotion'),
    lagging: z.boolean().describe('no run was applied, or two later ones are overdue'),
    problem: errorBody(z).nullable().describe('why the last pass over the target has failed, or is waiting'),
    awaitsConfirmation: z.boolean().optional().describe('it is paused from a recovery until `backup confirm`'),
    bytesPerSecond: z.number().nullable().optional().describe('the bandwidth limit'),
    exposesSource: z
      .boolean()
      .optional()
      .describe('the followed store is encrypted, and this one is plain without `allowPlain`'),
    missingClasses: z
      .array(z.string())
      .optional()
      .describe('the storage classes of followed volumes that this cluster lacks, if any; since 0.8.0'),
    behind: z
      .object({
        groups: z.array(lateGroup(z)).describe('at most 50, first copies first'),
        moreGroups: z.number().describe('the number of those that are not listed'),
        otherLagSeconds: z
          .number()
          .nullable()
          .describe('the age of the oldest replica of all groups that are not listed'),
        othersCurrent: z.boolean().describe('there are such groups, and they do not lag'),
      })
      .optional()
      .describe('absent if no group is behind, and after the promotion'),
    promotion: z
      .object({
        promotedAt: timestamp(z),
        recorded: z.boolean().describe('the target has it, so a returning primary pauses its schedule'),
        pendingVolumes: z.number().describe('not promoted yet, as after a conflict'),
        volumesWithoutBackup: z.number(),
      })
      .nullable(),
  });

export type StandbyView = Infer<typeof standbyView>;
const standbyView = (z: Zod) =>
  standbySummary(z).extend({
    volumes: z.array(
      z.object({
        name: z.string().describe('the name that a promotion gives it'),
        snapshot: z.string().describe('the replica in this cluster'),
        backup: backupId(z),
        snapshotAt: timestamp(z).describe('the point in time of its data'),
        size: z.number(),
        promoted: z.boolean(),
      }),
    ),
    warnings: z.array(z.string()).describe('why writes may be missing although nothing has failed'),
  });

export type Promotion = Infer<typeof promotion>;
const promotion = (z: Zod) =>
  z.object({
    ok: z.boolean().describe('all volumes are promoted'),
    dryRun: z.boolean(),
    appliedRun: backupId(z).nullable(),
    volumes: z.array(restoredItem(z).extend({ snapshotAt: timestamp(z) })),
    omittedVolumes: z.array(z.string()).optional().describe('those of the schedule that have no replica yet'),
    resumedSchedules: z.array(z.string()).describe('in a failback: those that the earlier promotion had paused'),
    warnings: z.array(z.string()),
    ...replacementFields(z),
  });

export const standbyOperations = {
  standbyStatus: {
    route: 'GET /v1/standby',
    summary: 'Show what this cluster follows, its lag and its volumes',
    role: 'reader',
    response: standbyView,
  },
  followStandby: {
    route: 'POST /v1/standby',
    summary: "Make this cluster apply each run of another cluster's backup schedule",
    body: (z) =>
      z.strictObject({
        target: z.string().min(1).max(4096).describe('a directory, or s3://BUCKET/PREFIX'),
        schedule: z.string().regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/, 'it is not a valid schedule name'),
        key: targetKey(z),
        allowPlain: allowPlainStore(z),
        bytesPerSecond: bandwidthFields(z).shape.bandwidth.nullable().describe('a limit, or null; default: unchanged'),
        cluster: z.string().min(1).max(64).optional().describe('the start of its id, if several have this schedule'),
      }),
    response: standbyView,
  },
  stopStandby: {
    route: 'DELETE /v1/standby',
    summary: 'Stop following; the replicas stay as snapshots unless they are removed',
    query: (z) => z.strictObject({ removeReplicas: queryFlag(z, 'remove them; their clones stay') }),
    response: (z) => z.object({ keptReplicas: z.number(), warnings: z.array(z.string()) }),
  },
  syncStandby: {
    route: 'POST /v1/standby/sync',
    summary: 'Wait until the standby has applied what the target has now, or has found a problem',
    role: 'operator',
    kind: 'job',
    query: (z) => z.strictObject({ skipFirstCopies: queryFlag(z, 'do not wait for those that take over 10 seconds') }),
    response: standbyView,
  },
  drillStandby: {
    route: 'POST /v1/standby/drills',
    summary: 'Clone the volumes of the standby, without their settings',
    body: (z) =>
      z.strictObject({
        suffix: z.string().min(1).max(64).describe('is appended to the name of each volume'),
        labels: z.record(z.string(), z.string()).optional().describe('selects volumes by their labels at the primary'),
      }),
    response: (z) =>
      z.object({
        volumes: z.array(z.object({ id: z.string(), name: z.string(), snapshotAt: timestamp(z) })),
        warnings: z.array(z.string()),
      }),
  },
  promoteStandby: {
    route: 'POST /v1/standby/promotion',
    summary: 'Stop following, and create the volumes from their replicas; a repetition continues after a conflict',
    kind: 'job',
    body: (z) =>
      z.strictObject({
        dryRun: z.boolean().default(false),
        run: backupId(z).optional().describe('refuse unless the standby has the data of this run'),
        acceptLoss: z.boolean().default(false).describe('promote although no whole run was applied'),
        force: z.boolean().default(false).describe('take names that are reserved for the clients of replaced volumes'),
        reuse: z.array(z.string().max(64)).max(10_000).default([]).describe('accounts that have the same tenant here'),
      }),
    response: promotion,
  },
} as const satisfies Operations;
