/** Operations on schedules, which take snapshots or backups of the volumes with given labels. */
import { backupTarget } from './backups.ts';
import { errorBody, labelMap, labelValue, timestamp } from './fields.ts';
import type { Infer, Operations, Zod } from './operation.ts';

export const MAX_KEEP = 1000;
const MAX_LABELS = 8;
const olderNodeHint = 'update the node';

const scheduleName = (z: Zod) =>
  z
    .string()
    .regex(
      /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/,
      'a schedule name is 1 to 63 of A-Z a-z 0-9 . _ - and starts with a letter or digit',
    );
const nameOnly = (z: Zod) => z.strictObject({ name: scheduleName(z) });
const cron = (z: Zod) => z.string().trim().max(255).describe('in UTC: five fields, or six with the seconds first');
const keep = (z: Zod) => z.int().min(1).max(MAX_KEEP).describe('the snapshots or backups to keep of each volume');

export type ScheduleView = Infer<typeof scheduleView>;
const scheduleView = (z: Zod) =>
  z.object({
    id: z.string().describe('a later schedule of the same name has another id'),
    name: z.string(),
    labels: z.record(z.string(), z.string()),
    cron: z.string(),
    keep: z.number(),
    target: z.string().nullable().describe('null for a snapshot schedule'),
    createdAt: timestamp(z),
    nextRunAt: timestamp(z),
    runningSince: timestamp(z).nullable(),
    lastSuccessAt: timestamp(z).nullable().describe('the end of the last run without an error'),
    overdue: z.boolean().describe('two runs have been due since the last success'),
    pruningSuspended: z.boolean().describe('true from a recovery until an update sets `keep`'),
    lastRun: z
      .object({
        startedAt: timestamp(z),
        finishedAt: timestamp(z),
        ok: z.boolean(),
        succeeded: z.number().describe('the volumes that got their snapshot or backup'),
        failed: z.number().describe('the volumes that did not'),
        pruned: z.number(),
        failures: z
          .array(z.object({ volume: z.string().nullable(), error: errorBody(z) }))
          .describe('the first 10 errors; `volume` is null for an error of the whole run'),
      })
      .nullable(),
  });

export const scheduleOperations = {
  listSchedules: {
    route: 'GET /v1/schedules',
    summary: 'List the schedules, with their last and next runs',
    role: 'reader',
    response: (z) => z.array(scheduleView(z)),
    olderNodeHint,
  },
  createSchedule: {
    route: 'POST /v1/schedules',
    summary: 'Create a schedule; only an admin may create, update, run or remove one with a backup target',
    role: 'operator',
    status: 201,
    body: (z) =>
      z.strictObject({
        name: scheduleName(z),
        labels: labelMap(z, labelValue(z))
          .refine((labels) => Object.keys(labels).length > 0, 'a schedule needs a label')
          .refine((labels) => Object.keys(labels).length <= MAX_LABELS, `the limit is ${MAX_LABELS} labels`)
          .describe('the schedule covers the volumes that have all of them'),
        cron: cron(z),
        keep: keep(z),
        target: backupTarget(z).nullable().default(null),
      }),
    response: (z) =>
      scheduleView(z).extend({
        volumes: z.number().describe('the volumes that have the labels now'),
        uncheckedNodes: z.array(z.string()).describe('voters that did not respond to the check of the target'),
      }),
  },
  scheduleInfo: {
    route: 'GET /v1/schedules/:name',
    summary: 'Show a schedule',
    role: 'reader',
    params: nameOnly,
    response: scheduleView,
  },
  updateSchedule: {
    route: 'POST /v1/schedules/:name',
    summary: 'Change the times or the retention of a schedule',
    role: 'operator',
    params: nameOnly,
    body: (z) => z.strictObject({ cron: cron(z).optional(), keep: keep(z).optional() }),
    response: scheduleView,
  },
  runSchedule: {
    route: 'POST /v1/schedules/:name/run',
    summary: 'Start a run now, without waiting for it to finish',
    role: 'operator',
    params: nameOnly,
    response: scheduleView,
  },
  removeSchedule: {
    route: 'DELETE /v1/schedules/:name',
    summary: 'Remove a schedule and stop its run; its snapshots and backups stay',
    role: 'operator',
    params: nameOnly,
    response: scheduleView,
  },
} as const satisfies Operations;
