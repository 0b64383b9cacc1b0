/** The results of backup operations. They are the same whether the CLI or a node runs the operation. */
import { timestamp } from '../fields.ts';
import type { Infer, Zod } from '../operation.ts';
import { volumeSettings } from '../volumes/descriptions.ts';

export const BACKUP_ID = /^[0-9a-f]{16}$/;

export const backupId = (z: Zod) => z.string().regex(BACKUP_ID, 'a backup id has 16 hexadecimal digits');

export const sourceDetails = (z: Zod) => ({
  snapshotName: z.string().nullable().describe('null if the backup took its own snapshot'),
  group: z
    .object({ id: z.string(), members: z.int().min(1).describe('its snapshots at the time of the backup') })
    .nullable()
    .describe('the group snapshot that was read'),
  settings: volumeSettings(z),
});

export type BackupView = Infer<typeof backupView>;
export const encryptedSource = (z: Zod) =>
  z.literal(true).optional().describe('only if the backed-up cluster has an encrypted store; since 0.8.0');

export const syncFailure = (z: Zod) =>
  z.string().optional().describe('only if the sync of a mount has failed before the snapshot; since 0.8.0');

export const backupView = (z: Zod) =>
  z.object({
    id: backupId(z),
    volume: z.string().describe('its name at the time; for the backup of a snapshot, the name of its volume'),
    volumeId: z.string(),
    clusterId: z.string(),
    createdAt: timestamp(z).describe('when the backup started, in ISO 8601'),
    snapshotAt: timestamp(z).describe('the point in time of the data, in ISO 8601'),
    size: z.number(),
    blockSize: z.number(),
    dataBytes: z.number().describe('the size of the chunks that are not all zeros, before compression'),
    labels: z.record(z.string(), z.string()).describe("the volume's labels; a restore applies them on request"),
    schedule: z.object({ id: z.string(), name: z.string(), run: z.string() }).nullable(),
    // These fields are absent, and so unknown, in a backup of 0.4.0.
    ...z.object(sourceDetails(z)).partial().shape,
    sourceDamage: z.string().optional().describe('only if the data was known to be damaged when it was backed up'),
    encryptedSource: encryptedSource(z),
    syncFailure: syncFailure(z),
  });

export type CreatedBackup = Infer<typeof createdBackup>;
export const createdBackup = (z: Zod) =>
  backupView(z).extend({
    readBytes: z.number().describe('read from the volume'),
    transferredBytes: z.number().describe('sent to the target: compressed chunks and the manifest'),
    base: z.string().nullable().describe('the backup since which changes were read; null if all data was read'),
    warnings: z.array(z.string()),
  });

export type BackupList = Infer<typeof backupList>;
export const backupList = (z: Zod) =>
  z.object({
    backups: z
      .array(
        backupView(z).extend({
          diverged: z.literal(true).exactOptional().describe('a standby was promoted with earlier data'),
          damaged: z.literal(true).exactOptional().describe('its last verification has failed'),
        }),
      )
      .describe('oldest first'),
    unreadable: z
      .array(z.object({ id: z.string(), problem: z.string() }))
      .describe('damaged or newer manifests, and unfinished backups that lack chunks'),
    noTarget: z.literal(true).exactOptional().describe('only if the location is empty'),
  });

export type BackupVerification = Infer<typeof backupVerification>;
export const backupVerification = (z: Zod) =>
  z.object({
    ok: z.boolean(),
    backups: z.array(
      z.object({
        id: z.string(),
        ok: z.boolean(),
        damagedChunks: z.number().describe('missing chunks included'),
        problems: z.array(z.string()).describe('at most the first 100'),
        sourceDamage: backupView(z).shape.sourceDamage,
        part: z.string().optional().describe('only for a part of a site backup, which the list of backups omits'),
      }),
    ),
    chunks: z.number(),
    readBytes: z.number(),
    warnings: z.array(z.string()),
  });

export type BackupRemoval = Infer<typeof backupRemoval>;
export const backupRemoval = (z: Zod) =>
  z.object({
    removed: z.array(z.string()),
    removedChunks: z.number(),
    freedBytes: z.number(),
    warnings: z.array(z.string()),
  });
