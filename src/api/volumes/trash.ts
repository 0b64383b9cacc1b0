/** Operations on the trash, and the protection of volumes and snapshots. */
import { forceName, timestamp, volumeName } from '../fields.ts';
import { repeatable } from '../filters.ts';
import type { Infer, Operations, Zod } from '../operation.ts';
import { nameOnly, volumeView } from './volumes.ts';

export const MAX_TRASH_PAGE = 1000;
export const MAX_RETENTION_MS = 3650 * 86_400_000;

export type TrashView = Infer<typeof trashView>;
export const trashView = (z: Zod) =>
  z.object({
    retentionMs: z.number().describe('how long a removed volume or snapshot can be restored; 0: the trash is off'),
    entries: z.number().describe('the volumes and snapshots in the trash'),
    allocatedBytes: z
      .number()
      .describe('about the most that emptying the trash frees: it includes shared blocks, unlike /v1/usage/trash'),
  });

export type TrashEntryView = Infer<typeof trashEntryView>;
const trashEntryView = (z: Zod) =>
  volumeView(z)
    .pick({ name: true, id: true, kind: true, size: true, originId: true, createdAt: true, labels: true })
    .extend({
      allocatedBytes: z.number().nullable().describe('mapped blocks, shared ones included; null if unknown'),
      removedAt: timestamp(z),
      expiresAt: timestamp(z)
        .nullable()
        .describe("when it is purged, in ISO 8601; the cluster's downtime postpones that; null after a recovery"),
    });

export const trashOperations = {
  trashStatus: {
    route: 'GET /v1/trash/status',
    summary: 'Show the retention and the totals of the trash',
    role: 'reader',
    response: trashView,
  },
  setTrashRetention: {
    route: 'POST /v1/trash/retention',
    summary: 'Set how long later removals can be undone; entries that are in the trash keep their expiry',
    role: 'admin',
    body: (z) =>
      z.strictObject({
        retentionMs: z.int().min(0).max(MAX_RETENTION_MS, 'must be at most 3650 days').describe('0: off'),
      }),
    response: trashView,
  },
  listTrash: {
    route: 'GET /v1/trash',
    summary: 'List the volumes and snapshots in the trash, the last removed first',
    role: 'reader',
    query: (z) =>
      z.strictObject({
        search: repeatable(z, z.string().max(255)).describe(
          'text in the name or a label value, in any case; if repeated, all must match',
        ),
        limit: z.coerce.number().int().min(1).max(MAX_TRASH_PAGE).optional().describe('the page size'),
        after: z
          .string()
          .regex(/^[\dT:.-]{19,29}Z\/\d{1,16}$/, 'must have the form REMOVED_AT/ID')
          .optional()
          .describe('`removedAt` and `id` of the last entry of the previous page, joined by a slash'),
      }),
    response: (z) => z.array(trashEntryView(z)),
  },
  restoreFromTrash: {
    route: 'POST /v1/trash/:name/restore',
    summary: 'Restore a volume or snapshot from the trash, with its id and labels; the name must be free',
    role: 'operator',
    params: nameOnly,
    body: (z) =>
      z
        .strictObject({ name: volumeName(z).optional().describe('default: its previous name'), force: forceName(z) })
        .default({}),
    response: volumeView,
  },
  purgeFromTrash: {
    route: 'DELETE /v1/trash/:name',
    summary: 'Remove one volume or snapshot from the trash permanently',
    role: 'operator',
    params: nameOnly,
    response: trashEntryView,
  },
  emptyTrash: {
    route: 'POST /v1/trash/empty',
    summary: 'Remove everything in the trash permanently; also works on a full store',
    role: 'admin',
    response: (z) => z.object({ purged: z.number().describe('the number of volumes and snapshots') }),
  },
  protectVolume: {
    route: 'POST /v1/volumes/:name/protect',
    summary: 'Protect a volume or snapshot against removal, revert and shrinking',
    role: 'operator',
    params: nameOnly,
    response: (z) =>
      volumeView(z).extend({
        warnings: z.array(z.string()).optional().describe('present if site backups omit the snapshot'),
      }),
  },
  unprotectVolume: {
    route: 'POST /v1/volumes/:name/unprotect',
    summary: 'End the protection of a volume or snapshot',
    role: 'operator',
    params: nameOnly,
    response: volumeView,
  },
} as const satisfies Operations;
