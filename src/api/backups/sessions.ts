/** The cluster's side of a backup. The client moves the data, and only the client accesses the target. */

import { timestamp, volumeName } from '../fields.ts';
import type { Infer, Operations, Zod } from '../operation.ts';
import { MAX_GROUP_VOLUMES } from '../volumes/group-snapshots.ts';
import { backupId, encryptedSource, sourceDetails, syncFailure } from './views.ts';

/** Identifies the content of a snapshot. No request can change any of these fields. */
export type SnapshotIdentity = Infer<typeof snapshotIdentity>;
const snapshotIdentity = (z: Zod) =>
  z.object({
    id: z.string(),
    root: z.string().nullable().describe('the root page of its map, with its checksum; null for an empty map'),
    createdAt: timestamp(z),
  });

const baseList = (z: Zod) =>
  z.array(
    z.object({
      backup: backupId(z),
      snapshot: snapshotIdentity(z),
      uri: z.string().describe('that of the snapshot'),
      content: z.string().optional().describe("for a standby's replica: the digest that its manifest must have"),
    }),
  );

export const nextVolumeId = (z: Zod) =>
  z.int().min(1).describe('the id of the next volume or snapshot, which orders backups');

export const lastKnownId = (z: Zod) =>
  z.int().min(1).optional().describe('an id that backups have used, and that new ids must exceed');

const idOnly = (z: Zod) => z.strictObject({ id: backupId(z) });

export const backupSessionOperations = {
  beginBackup: {
    route: 'POST /v1/backup-sessions',
    summary: 'Take the snapshot for a backup; it is removed if the connection closes before the backup finishes',
    kind: 'stream',
    status: 201,
    body: (z) =>
      z.strictObject({
        volume: volumeName(z).describe('a volume, or an existing snapshot'),
        targetKey: z
          .string()
          .regex(/^[0-9a-f]{16}$/)
          .describe("a hash of the target's location; a volume has one base for each"),
        part: z.literal('snapshot').optional().describe('stores a snapshot for a site backup'),
        lastKnownId: lastKnownId(z),
      }),
    response: (z) =>
      z.object({
        id: backupId(z),
        clusterId: z.string(),
        createdAt: timestamp(z),
        nextVolumeId: nextVolumeId(z),
        volume: z.string(),
        volumeId: z.string(),
        labels: z.record(z.string(), z.string()),
        ...sourceDetails(z),
        size: z.number(),
        blockSize: z.number(),
        blocks: z.number().describe('the number of mapped blocks'),
        uri: z.string().describe("the snapshot's NBD URI on the responding node"),
        snapshot: snapshotIdentity(z),
        isRestoredSnapshot: z.literal(true).optional().describe('its id is newer than its data'),
        encryptedSource: encryptedSource(z),
        syncFailure: syncFailure(z),
        usesLayers: z.literal(true).describe('the manifest may have version 2'),
        warnings: z.array(z.string()).optional().describe('only if the sync of a mount has failed; since 0.8.0'),
        bases: baseList(z).describe(
          'candidates, the best first; the client must match each snapshot to the manifest of its backup',
        ),
        relatives: baseList(z).describe('further candidates, such as the origin of a clone'),
      }),
  },
  beginBackupGroup: {
    route: 'POST /v1/backup-groups',
    summary: 'Take a group snapshot to back up; when the connection closes, its snapshots without a backup are removed',
    kind: 'stream',
    status: 201,
    body: (z) => z.strictObject({ volumes: z.array(volumeName(z)).min(1).max(MAX_GROUP_VOLUMES) }),
    response: (z) => z.object({ snapshotIds: z.array(z.string()).describe('in the order of `volumes`') }),
  },
  backupExtents: {
    route: 'GET /v1/backup-sessions/:id/extents',
    summary: "List the extents in which a backup's snapshot differs from a base, or from an empty volume",
    params: idOnly,
    query: (z) =>
      z.strictObject({
        base: z.string().max(20).optional().describe('the snapshot id of one of the bases'),
        start: z.coerce.number().int().min(0).default(0).describe('`next` of the previous page'),
        precision: z.literal('units').optional().describe('1/1024 of a block instead of 1/64'),
      }),
    response: (z) =>
      z.object({
        extents: z.array(z.object({ offset: z.number(), length: z.number(), zero: z.boolean() })),
        next: z.number().nullable(),
      }),
  },
  finishBackup: {
    route: 'POST /v1/backup-sessions/:id/finish',
    summary: 'Make the snapshot of a finished backup the base of the next one, and remove the previous base',
    params: idOnly,
    response: idOnly,
  },
} as const satisfies Operations;
