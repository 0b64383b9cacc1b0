/** What a backup records of a volume or snapshot besides its data. All ids are those of the backed-up cluster. */
import { className, timestamp, volumeName } from '../fields.ts';
import type { Infer, Zod } from '../operation.ts';

export const recordId = (z: Zod) => z.string().regex(/^\d{1,16}$/);

export type Predecessor = Infer<typeof predecessor>;
const predecessor = (z: Zod) =>
  z.object({
    clusterId: z.string(),
    id: z.string(),
    backup: z.string().describe('the backup that its successor continues'),
    snapshotId: z.string().nullable().describe('that of the backup; null after a restore, or a promotion by 0.6.0'),
  });

/** The part of a description that the manifests of version 0.4.0 lack. */
export type VolumeSettings = Infer<typeof volumeSettings>;
export const volumeSettings = (z: Zod) =>
  z.object({
    createdAt: timestamp(z),
    accountId: z.string().nullable().describe('the tenant that had the account name; null if none is recorded'),
    limits: z.object({ iops: z.int().min(0), bandwidth: z.int().min(0), burstSeconds: z.int().min(0) }).nullable(),
    protected: z.boolean(),
    manyWriters: z.literal(true).optional().describe('only if several clients may write; since 0.8.0'),
    class: className(z).optional().describe('the storage class, unless it is the default one; since 0.8.0'),
    sourceClass: className(z).optional().describe('the class that a promotion could not give it; since 0.8.0'),
    access: z.array(z.object({ client: z.string(), readOnly: z.boolean(), snapshots: z.boolean() })),
    ancestorIds: z.array(recordId(z)).describe('the origin, its origin, and so on; they may have been removed'),
    image: z.string().nullable().describe('the object from which the oldest ancestor was cloned'),
    restoredFrom: z
      .object({ clusterId: z.string(), id: z.string(), backup: z.string() })
      .nullable()
      .describe('the identity before a restore under the same name'),
    lineage: z
      .array(z.string())
      .optional()
      .describe('itself and its ancestors: CLUSTER-ID for those from before a promotion or a restore'),
    predecessors: z
      .array(predecessor(z))
      .optional()
      .describe('the earlier identities of a promoted volume, the nearest first'),
  });

export type VolumeDescription = Infer<typeof volumeDescription>;
export const volumeDescription = (z: Zod) =>
  volumeSettings(z).extend({
    id: recordId(z),
    name: volumeName(z),
    kind: z.enum(['volume', 'snapshot']),
    labels: z.record(z.string(), z.string()),
  });

/** A description, and what only this cluster records. */
export type PresentVolume = Infer<typeof presentVolume>;
export const presentVolume = (z: Zod) =>
  volumeDescription(z).extend({
    restoredState: z
      .object({
        snapshotAt: timestamp(z).describe('of the backup that it had'),
        isPromoted: z.boolean(),
        isWritten: z.boolean().optional().describe('only with `copiesOf`, and if that is known'),
      })
      .optional(),
  });
