/** The objects of a site backup: the results of their backup and restore, and the cluster's operations for both. */

import { accountName } from '../fields.ts';
import type { Infer, Operations, Zod } from '../operation.ts';
import { backupId } from './views.ts';

export const MAX_LISTED_PROBLEMS = 100;
export const MAX_LISTED_LINKS = 2000;

const count = (z: Zod) => z.int().min(0);

export type ObjectProblems = Infer<typeof objectProblems>;
export const objectProblems = (z: Zod, limit = MAX_LISTED_PROBLEMS) =>
  z.object({
    count: count(z),
    first: z
      .array(z.object({ path: z.string().describe('/ACCOUNT/BUCKET/NAME, or its start'), problem: z.string() }))
      .describe(`at most ${limit}`),
  });

export type ObjectCounts = Infer<typeof objectCounts>;
const objectCounts = (z: Zod) =>
  z.object({
    buckets: count(z),
    objects: count(z).describe('current objects'),
    versions: count(z).describe('old versions and delete markers'),
    bytes: z.number().describe('the size of the objects and old versions'),
  });

export const accountResets = (z: Zod) =>
  z
    .array(z.object({ account: z.string(), at: z.string() }))
    .exactOptional()
    .describe('the last `account reset` of each account that has had one');

export type ObjectBackup = Infer<typeof objectBackup>;
export const objectBackup = (z: Zod) =>
  objectCounts(z).extend({
    parts: z.array(backupId(z)).describe('the manifests, in key order'),
    accounts: z.array(accountName(z)).describe('those with a bucket, metadata or a quota'),
    readBytes: z.number(),
    transferredBytes: z.number(),
    omitted: z.object({ temporaryUrlKeys: count(z), publicLinks: count(z), unfinishedUploads: count(z) }),
    resets: accountResets(z),
    damaged: objectProblems(z).describe('what the cluster could not read, and the backup lacks'),
  });

export type ObjectRestore = Infer<typeof objectRestore>;
export const objectRestore = (z: Zod) =>
  z.object({
    restored: objectCounts(z).describe('in a dry run, what would be restored'),
    present: objectCounts(z).describe('what the cluster had already'),
    addedSettings: count(z).describe('the metadata, quotas, keys and grants that accounts and existing buckets got'),
    conflicts: objectProblems(z).describe('what was not restored, because the cluster has something else there'),
    lost: objectProblems(z).describe('what was not restored, because the backup lacks it or is damaged'),
    changed: objectProblems(z).describe('what was restored with other settings'),
    unconfirmedLinks: objectProblems(z, MAX_LISTED_LINKS)
      .exactOptional()
      .describe('the restored public links, which may have been revoked after the backup'),
    unconfirmedGrants: objectProblems(z, MAX_LISTED_LINKS)
      .exactOptional()
      .describe('the same for each other kind of access that an account or a bucket got'),
    omitted: z.object({ temporaryUrlKeys: count(z), publicLinks: count(z), grants: count(z) }),
    pausedBuckets: count(z).describe('those whose lifecycle rules and expiry times wait for a confirmation'),
  });

export const objectBackupOperations = {
  beginObjectTransfer: {
    route: 'POST /v1/object-transfers',
    summary: 'Start the process through which a client on this host backs up or restores objects',
    kind: 'stream',
    status: 201,
    body: (z) => z.strictObject({ direction: z.enum(['backup', 'restore']) }),
    response: (z) =>
      z.object({
        clusterId: z.string(),
        socket: z.string().nullable().describe('a Unix socket; null for the backup of a cluster without objects'),
        protocol: z.number().describe('the version of the messages on that socket'),
      }),
  },
  resumeObjectDeletion: {
    route: 'POST /v1/objects/resume-deletion',
    summary: 'Resume the lifecycle rules and expiry times that a restore has paused',
    kind: 'job',
    body: (z) =>
      z
        .strictObject({
          account: accountName(z).optional().describe('default: all accounts'),
          dryRun: z.boolean().default(false).describe('only list the paused buckets'),
        })
        .prefault({}),
    response: (z) => z.object({ buckets: z.array(z.string()).describe('as /ACCOUNT/BUCKET') }),
  },
} as const satisfies Operations;
