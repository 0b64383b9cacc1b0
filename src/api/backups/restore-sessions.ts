/** The cluster's side of a restore. The client writes hidden volumes through NBD, and then publishes them. */
import { accountName, blockSize, className, forceName, volumeName, volumeSize } from '../fields.ts';
import type { Infer, Operations, Zod } from '../operation.ts';
import { presentVolume, recordId, volumeDescription } from '../volumes/descriptions.ts';
import { volumeView } from '../volumes/volumes.ts';

export const MAX_MERGED_BLOCKS = 1024;

export type Staging = Infer<typeof staging>;
const staging = (z: Zod) =>
  z.strictObject({
    source: z
      .union([z.strictObject({ snapshotId: recordId(z) }), z.strictObject({ file: z.string() })])
      .nullable()
      .describe('the volume starts as a clone of this snapshot or object, and has its size'),
    hasOrigin: z.boolean().describe("the snapshot is recorded as the volume's origin"),
    image: z.string().nullable(),
    lastForeignId: z.int().min(0).nullable().describe('the highest id of a lost cluster; new ids start well above it'),
  });

export type Publication = Infer<typeof publication>;
const publication = (z: Zod) =>
  volumeDescription(z)
    .omit({ kind: true, ancestorIds: true, image: true, class: true, sourceClass: true })
    .extend({
      hasLoss: z.boolean().describe('parts of the backup were lost'),
      snapshotAt: z.iso.datetime().optional().describe('the point in time of the backup'),
    });

export const restoreSessionOperations = {
  describeVolumes: {
    route: 'GET /v1/volume-descriptions',
    summary: 'List what a backup records of each volume and snapshot, by name; the last page is empty',
    query: (z) =>
      z.strictObject({
        after: volumeName(z).optional().describe('the last name of the previous page'),
        trashedAfter: recordId(z).optional().describe('list the trash instead, above this id'),
        copiesOf: z
          .string()
          .max(64)
          .optional()
          .describe('list only the volumes that were restored from this cluster, with `isWritten`'),
      }),
    response: (z) => z.array(presentVolume(z)),
  },
  beginRestore: {
    route: 'POST /v1/restore-sessions',
    summary: 'Begin an import that restores a backup; what is still hidden is removed when the connection closes',
    kind: 'stream',
    status: 201,
    body: (z) =>
      z.strictObject({
        name: volumeName(z),
        size: volumeSize(z),
        blockSize: blockSize(z),
        account: accountName(z).optional(),
        force: forceName(z),
        class: className(z).optional().describe('default: `default`, also for a clone; since 0.8.0'),
        staging: staging(z).optional().describe('gives it a temporary name, and allows hidden snapshots'),
      }),
    response: (z) =>
      z.object({
        uri: z.string().describe("the hidden volume's NBD URI on the responding node"),
        id: z.string(),
      }),
  },
  publishRestore: {
    route: 'POST /v1/restore-sessions/publish',
    summary: 'Make hidden volumes and snapshots of restores visible, with their names and settings',
    body: (z) => z.strictObject({ members: z.array(publication(z)).min(1) }),
    response: (z) => z.array(volumeView(z)),
  },
  mergeRestore: {
    route: 'POST /v1/restore-sessions/:id/merge',
    summary: 'Make blocks of a hidden volume independent of the parts of its source that it has mostly overwritten',
    params: (z) => z.strictObject({ id: recordId(z) }),
    body: (z) => z.strictObject({ blocks: z.array(z.int().min(0)).max(MAX_MERGED_BLOCKS).describe('block indexes') }),
    response: (z) => z.object({ mergedBlocks: z.int() }),
  },
  endRestore: {
    route: 'POST /v1/restore-sessions/:id/end',
    summary: 'End a restore, and remove what it has not published',
    params: (z) => z.strictObject({ id: recordId(z) }),
    response: (z) => z.object({ id: z.string() }),
  },
} as const satisfies Operations;
