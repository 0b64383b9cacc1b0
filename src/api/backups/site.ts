/** Backups and restores of a whole site, and restores of its accounts, buckets and objects. */

import { accountName, chunkSize, errorBody, flag, labelMap, labelValue, timestamp } from '../fields.ts';
import type { Infer, Operations, Zod } from '../operation.ts';
import { MAX_PARALLEL } from '../schedules.ts';
import { allowPlainTarget, asOfFields, bandwidthFields, targetFields } from './backups.ts';
import { objectBackup, objectRestore } from './objects.ts';
import { allowPlainStore, restoreClass, restoredItem } from './restore-views.ts';
import { MAX_SITE_BATCH, restoredSetting } from './site-state.ts';
import { backupId, backupList, backupView, createdBackup } from './views.ts';

/** The part of a run's view that the header of its catalog stores. */
export const runSummary = (z: Zod) =>
  z.object({
    startedAt: z.iso.datetime(),
    finishedAt: z.iso.datetime().nullable().describe('null if the run is in progress, or was cut short'),
    isWholeSite: z.boolean().describe('false for the run of a schedule with labels'),
    isComplete: z.boolean().describe('the run has finished, and has stored everything that it covers'),
    volumes: z.int().min(0).describe('those that the run covers, without snapshots'),
    busyVolumes: z.int().min(1).optional().describe('those whose backups were too slow for the run'),
    snapshots: z.int().min(0),
    accounts: z.int().min(0),
    objects: z.int().min(0).nullable().describe('null unless the run has stored the objects'),
    hasSecrets: z.boolean(),
  });

export type RunView = Infer<typeof runView>;
const runView = (z: Zod) =>
  z.object({
    id: backupId(z),
    clusterId: z.string(),
    schedule: backupView(z).shape.schedule,
    ...runSummary(z).shape,
    encryptedSource: backupView(z).shape.encryptedSource,
    backups: z.number().describe('the volumes of which the target has a backup from this run'),
  });

export type SiteBackupRequest = Infer<typeof siteBackupRequest>;
const siteBackupRequest = (z: Zod) =>
  z.object({
    full: z.boolean().optional().describe('read all data, even if there is a base'),
    chunkSize: chunkSize(z).optional().describe('that of the volumes; default: that of the base, or 1 MiB'),
    parallel: z.int().min(1).max(MAX_PARALLEL).optional().describe('the volumes to back up at once'),
    allowPlain: allowPlainTarget(z),
  });

export type SiteBackup = Infer<typeof siteBackup>;
const siteBackup = (z: Zod) =>
  z.object({
    ok: z.boolean().describe('false if anything has failed'),
    run: runView(z),
    backups: z.array(createdBackup(z)),
    objects: objectBackup(z).nullable(),
    readBytes: z.number(),
    transferredBytes: z.number(),
    failures: z.array(z.object({ volume: z.string().nullable(), error: errorBody(z) })),
    omitted: z.array(z.string()).describe('what the backup leaves out, and why'),
    warnings: z.array(z.string()),
  });

const objectPath = (z: Zod) => z.string().max(2048).optional();
const option = (z: Zod, description: string) => z.boolean().optional().describe(description);

export type SiteRestoreRequest = Infer<typeof siteRestoreRequest>;
export const siteRestoreRequest = (z: Zod) =>
  z.object({
    all: option(z, 'the whole site; exactly one of `all`, `account` and `path` is required'),
    labels: labelMap(z, labelValue(z)).optional().describe('with `all`: only the volumes that have all of them'),
    account: accountName(z).optional().describe('the objects and volumes of this account'),
    path: objectPath(z).describe('the objects of /ACCOUNT, /ACCOUNT/BUCKET or /ACCOUNT/BUCKET/NAME'),
    newPath: objectPath(z).describe('another name for that bucket, folder or object, in the same account'),
    recursive: option(z, 'both paths name folders'),
    versionId: z.string().max(255).optional().describe('only this version of that object'),
    at: z.iso.datetime({ offset: true }).optional().describe('restore the state or listed run of this time'),
    run: backupId(z).optional().describe('default: the newest one'),
    cluster: z.string().min(1).max(255).optional().describe('the id of the backed-up cluster, or its start'),
    reuse: z
      .array(accountName(z))
      .max(MAX_SITE_BATCH)
      .optional()
      .describe('accounts whose present tenant gets the data, although the backup records another one'),
    withAccess: option(z, 'also restore users, keys, links and grants, as `all` does'),
    withRevokedAccess: option(z, 'also restore grants and keys that may have been revoked'),
    replaceOlder: option(z, 'replace what an earlier restore has left; needs `withAccess`'),
    acceptLoss: option(z, 'restore what is intact of damaged backups'),
    allowPlain: allowPlainStore(z),
    class: restoreClass(z),
    dryRun: option(z, 'only return the plan'),
  });

export type SiteRestore = Infer<typeof siteRestore>;
const siteRestore = (z: Zod) =>
  z.object({
    ok: z.boolean().describe('false after any conflict or failure'),
    dryRun: z.boolean(),
    clusterId: z.string().describe('the backed-up cluster'),
    run: runView(z).nullable().describe('null if the target has no catalog of that cluster'),
    volumes: z.array(restoredItem(z).extend({ snapshotAt: timestamp(z).describe('the point in time of the data') })),
    objects: objectRestore(z).nullable(),
    settings: z.array(restoredSetting(z)),
    keys: z
      .array(
        z.object({
          user: z.string(),
          unconfirmed: z.array(z.string()).describe('restored, but possibly revoked after the last backup'),
          revoked: z.array(z.string()).describe('left out, because a later backup or the cluster lacks them'),
        }),
      )
      .exactOptional()
      .describe('the keys of the restored users'),
    failures: z.array(z.string()).describe('what could not be restored, besides the entries above'),
    omitted: z.array(z.string()).describe('what the restore leaves out, and why'),
    warnings: z.array(z.string()),
    needsConfirmation: z.boolean().describe('schedules, lifecycle rules and expiry times wait for a confirmation'),
  });

export const siteBackupOperations = {
  createSiteBackup: {
    route: 'POST /v1/backups/runs',
    summary: 'Back up all volumes, objects and settings',
    kind: 'job',
    body: (z) =>
      z.strictObject({ ...targetFields(z).shape, ...bandwidthFields(z).shape, ...siteBackupRequest(z).shape }),
    response: siteBackup,
  },
  listBackupRuns: {
    route: 'GET /v1/backups/runs',
    summary: 'List the runs in a target; the removal of backups also takes their ids',
    query: (z) => z.strictObject({ ...targetFields(z).shape, ...asOfFields(z).shape }),
    response: (z) =>
      z.object({ runs: z.array(runView(z)).describe('oldest first'), unreadable: backupList(z).shape.unreadable }),
  },
  restoreSite: {
    route: 'POST /v1/backups/restore-site',
    summary:
      'Restore a site, an account, a bucket, a folder or an object; overwrites nothing, and resumes when repeated',
    kind: 'job',
    body: (z) =>
      z.strictObject({
        ...targetFields(z).shape,
        ...bandwidthFields(z).shape,
        ...asOfFields(z).shape,
        ...siteRestoreRequest(z).shape,
      }),
    response: siteRestore,
  },
  confirmSiteRestore: {
    route: 'POST /v1/backups/confirm',
    summary: 'Resume the schedules, lifecycle rules and expiry times that restores or a recovery have paused',
    kind: 'job',
    body: (z) =>
      z
        .strictObject({
          account: accountName(z).optional().describe('only the buckets of this account'),
          dryRun: flag(z, 'only list what is paused'),
          adoptBackups: flag(z, 'the backed-up cluster is lost for good, so the schedules may prune its backups'),
          acceptLoss: flag(z, 'resume the schedules although the restore is incomplete'),
          replacesOriginal: flag(z, 'confirm a recovery although a restore awaits its confirmation too'),
        })
        .prefault({}),
    response: (z) =>
      z.object({
        schedules: z.array(z.string()),
        standby: z.boolean().optional().describe('only if a recovery had paused the standby'),
        recovery: z.boolean().optional().describe('only if the request confirms a recovery'),
        buckets: z.array(z.string()).describe('as /ACCOUNT/BUCKET'),
        source: z
          .object({ clusterId: z.string(), isAdopted: z.boolean().describe('the schedules prune its backups') })
          .nullable()
          .describe('the backed-up cluster, if it is another one and this one has backup schedules'),
      }),
  },
} as const satisfies Operations;
