/** Operations on a backup target. The node that receives the request accesses the target, with its own credentials. */

import { chunkSize, flag, volumeName } from '../fields.ts';
import type { Infer, Operations, Zod } from '../operation.ts';
import { LIMIT_RANGES } from '../volumes/io-limits.ts';
import { restoredVolume, restoreOptions } from './restore-views.ts';
import { backupId, backupList, backupRemoval, backupVerification, createdBackup } from './views.ts';

const MAX_IDS = 1000;

export const backupTarget = (z: Zod) =>
  z
    .string()
    .regex(/^(\/|s3:\/\/)/, 'a target is an absolute path on the node, or s3://BUCKET/PREFIX')
    .describe('an absolute path on the node, or s3://BUCKET/PREFIX');

/** The fields with which every operation selects and accesses its target. */
export type TargetFields = Infer<typeof targetFields> & Infer<typeof bandwidthFields> & Infer<typeof asOfFields>;
export type TargetAccess = Omit<TargetFields, 'target'>;
export const targetFields = (z: Zod) =>
  z.object({
    target: backupTarget(z),
    keyFile: z
      .string()
      .regex(/^\//, 'a key file is an absolute path on the node')
      .optional()
      .describe("an absolute path on the node; default: the node's own keys"),
  });

/** For the operations that transfer chunks. */
export const bandwidthFields = (z: Zod) => {
  const { min, max } = LIMIT_RANGES.bandwidth;
  return z.object({ bandwidth: z.int().min(min).max(max).optional().describe('bytes per second; default: no limit') });
};

/** For the operations that only read. */
export const asOfFields = (z: Zod) =>
  z.object({ asOf: z.iso.datetime({ offset: true }).optional().describe('read a versioned bucket as it was then') });

export const allowPlainTarget = (z: Zod) =>
  z.boolean().optional().describe('the target may be plain, although the store is encrypted; since 0.8.0');

const backupIds = (z: Zod) => z.array(backupId(z)).max(MAX_IDS);

export const backupOperations = {
  createBackup: {
    route: 'POST /v1/backups',
    summary: 'Back up a volume or a snapshot',
    kind: 'job',
    body: (z) =>
      z.strictObject({
        volume: volumeName(z),
        ...targetFields(z).shape,
        ...bandwidthFields(z).shape,
        full: flag(z, 'read all data, even if there is a base'),
        chunkSize: chunkSize(z).optional(),
        allowPlain: allowPlainTarget(z),
      }),
    response: createdBackup,
  },
  listBackups: {
    route: 'GET /v1/backups',
    summary: 'List the backups in a target',
    query: (z) =>
      z.strictObject({
        ...targetFields(z).shape,
        ...asOfFields(z).shape,
        volume: volumeName(z).optional().describe('only backups that were made under this volume name'),
      }),
    response: backupList,
  },
  verifyBackups: {
    route: 'POST /v1/backups/verify',
    summary: 'Read backups, and name their damaged chunks',
    kind: 'job',
    body: (z) =>
      z.strictObject({
        ...targetFields(z).shape,
        ...asOfFields(z).shape,
        ...bandwidthFields(z).shape,
        ids: backupIds(z).default([]).describe('default: all'),
      }),
    response: backupVerification,
  },
  removeBackups: {
    route: 'POST /v1/backups/remove',
    summary: 'Remove backups, and the chunks that no other backup needs',
    kind: 'job',
    body: (z) =>
      z.strictObject({ ...targetFields(z).shape, ids: backupIds(z).describe('if empty, only chunks are removed') }),
    response: backupRemoval,
  },
  restoreBackup: {
    route: 'POST /v1/backups/restore',
    summary: 'Restore a backup as a new volume',
    kind: 'job',
    body: (z) =>
      z.strictObject({
        ...targetFields(z).shape,
        ...asOfFields(z).shape,
        ...bandwidthFields(z).shape,
        id: z
          .string()
          .regex(/^([0-9a-f]{16}|latest:.{1,255})$/s, 'a backup id has 16 hexadecimal digits, or is latest:VOLUME'),
        name: volumeName(z),
        ...restoreOptions(z),
      }),
    response: restoredVolume,
  },
  restoreGroup: {
    route: 'POST /v1/backups/restore-group',
    summary: 'Restore the backups of a group snapshot as new volumes, all or none',
    kind: 'job',
    body: (z) =>
      z.strictObject({
        ...targetFields(z).shape,
        ...asOfFields(z).shape,
        ...bandwidthFields(z).shape,
        group: z.string().min(1).max(512).describe('its id or suffix, one of its backup ids, or latest:VOLUME'),
        suffix: z.string().max(255).optional().describe('is appended to the name of each volume'),
        ...restoreOptions(z),
      }),
    response: (z) => z.array(restoredVolume(z)),
  },
} as const satisfies Operations;
