/** The options and results of restoring volumes. */

import { accountName, className, flag, forceName } from '../fields.ts';
import type { Infer, Zod } from '../operation.ts';
import { volumeView } from '../volumes/volumes.ts';
import { backupId } from './views.ts';

export const allowPlainStore = (z: Zod) =>
  z.boolean().optional().describe('this store may be plain, although the backed-up one is encrypted; since 0.8.0');

export const restoreClass = (z: Zod) =>
  className(z).optional().describe('default: the class that the backup records; since 0.8.0');

export const restoreOptions = (z: Zod) => ({
  account: accountName(z).optional().describe('default: none'),
  force: forceName(z),
  acceptLoss: flag(z, 'restore damaged and missing chunks as zeros'),
  withSettings: flag(z, 'apply the labels, I/O limits, protection and the setting of writers'),
  withAccess: flag(z, 'apply the access grants'),
  allowPlain: allowPlainStore(z),
  class: restoreClass(z),
});

export type LostRange = Infer<typeof lostRanges>[number];
const lostRanges = (z: Zod) =>
  z
    .array(z.object({ offset: z.number(), length: z.number() }))
    .describe('the bytes that were lost and read as zeros, ascending');

export type RestoredVolume = Infer<typeof restoredVolume>;
export const restoredVolume = (z: Zod) =>
  volumeView(z).extend({
    backup: backupId(z),
    lostRanges: lostRanges(z),
    omitted: z
      .array(z.enum(['account', 'labels', 'limits', 'protection', 'writers', 'grants']))
      .describe('the recorded settings that were not applied, or not all'),
    schedules: z.array(z.string()).optional().describe('those that it has taken over with its name; absent if none'),
    warnings: z.array(z.string()),
  });

/** A volume or snapshot in the restore of a site or an account. */
export type RestoredItem = Infer<typeof restoredItem>;
export const restoredItem = (z: Zod) =>
  z.object({
    name: z.string(),
    kind: z.enum(['volume', 'snapshot']),
    backup: backupId(z),
    state: z
      .enum(['planned', 'restored', 'present', 'conflict', 'failed'])
      .describe(
        '`present`: it still exists, or was restored before; `conflict`: an older copy or another volume has its place',
      ),
    problem: z.string().nullable(),
    dataBytes: z.number(),
    oldId: z.string(),
    id: z.string().nullable().describe('in this cluster'),
    oldHandle: z.string().describe('the volume or snapshot handle that Kubernetes had'),
    newHandle: z.string().nullable(),
    claim: z.string().nullable().describe('its Kubernetes claim, as NAMESPACE/NAME'),
    lostRanges: lostRanges(z),
    warnings: z.array(z.string()),
  });
