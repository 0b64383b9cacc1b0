/** Operations that check and repair the object index. Both read all its pages. */
import { flag } from './fields.ts';
import type { Infer, Operations, Zod } from './operation.ts';

export type IndexCheckView = Infer<typeof indexCheckView>;
const indexCheckView = (z: Zod) =>
  z.object({
    ok: z.boolean().describe('no damage was found'),
    repaired: z.boolean(),
    pages: z.number().describe('intact pages'),
    objects: z.number().describe('surviving objects'),
    problems: z.array(z.string()).describe('the first 100'),
    problemCount: z.number(),
    lost: z
      .array(z.object({ kind: z.string(), from: z.string().nullable(), to: z.string().nullable() }))
      .describe('key ranges as ACCOUNT/BUCKET/NAME; `to` is exclusive unless it equals `from`; null is unbounded'),
    lostRecords: z.number().describe('records in those ranges, including those that the journal replaces'),
    journalLost: z.boolean().describe('changes since the last checkpoint may be lost, for any key'),
    ownerOnly: z.array(z.string()).describe('the first 500 accounts and buckets whose metadata and ACLs are lost'),
    ownerOnlyCount: z.number(),
    doubt: z.string().nullable().describe('why a recovery marked the index as doubtful; a repair removes the mark'),
    suspectManifests: z
      .array(
        z.object({
          path: z.string().describe('ACCOUNT/BUCKET/NAME'),
          version: z.string().nullable().describe('null for the current object'),
          segments: z.string().describe('BUCKET/PREFIX'),
          writer: z.string().nullable().describe('ACCOUNT:USER; null for an anonymous client'),
          writerRemoved: z.boolean(),
        }),
      )
      .optional()
      .describe('from a check that finds any: the first 500 dynamic manifests whose writers may not read the segments'),
    suspectManifestCount: z.number().optional(),
  });

export const objectIndexOperations = {
  checkObjects: {
    route: 'POST /v1/objects/check',
    summary: 'Verify the object index in the store',
    role: 'admin',
    kind: 'job',
    response: indexCheckView,
  },
  repairObjects: {
    route: 'POST /v1/objects/repair',
    summary: 'Discard the damaged parts of the object index, and rebuild the rest',
    role: 'admin',
    kind: 'job',
    body: (z) => z.strictObject({ acceptLoss: flag(z, 'without it, the index is only checked') }).prefault({}),
    response: indexCheckView,
  },
  objectsProgress: {
    route: 'GET /v1/objects/progress',
    summary: 'Show the progress, in records, of the check or repair that this node started; null if none is running',
    role: 'reader',
    response: (z) => z.object({ done: z.number(), total: z.number() }).nullable(),
  },
} as const satisfies Operations;
