/** Operations that measure the space that volumes and snapshots occupy in the store. */
import { labelKeyProblem } from '../../base/index.ts';
import { accountName, timestamp, volumeName } from '../fields.ts';
import { labelFilter, repeatable } from '../filters.ts';
import type { Infer, Operations, Zod } from '../operation.ts';

const MAX_ROWS = 1_000_000;
const MAX_AGE_MS = 86_400_000;

const quality = (z: Zod) => ({
  accuracy: z
    .enum(['exact', 'outdated', 'upper-bound', 'unknown'])
    .describe(
      '`outdated`: volumes were created, removed or reverted since; ' +
        '`upper-bound`: an unreadable or unadopted map may share the exclusive bytes; `unknown`: its map is unreadable',
    ),
  note: z.string().nullable().describe('the reason, unless `accuracy` is `exact`'),
  measuredAt: timestamp(z).describe('the start of the scan, in ISO 8601; later writes may be missing'),
});

const figures = (z: Zod) => ({
  exclusiveBytes: z.number().nullable().describe('what the removal and a GC cycle free; null if unknown'),
  sharedBytes: z.number().nullable().describe('what other volumes, snapshots or objects use too; null if unknown'),
  ...quality(z),
});

export type UsageView = Infer<typeof usageView>;
const usageView = (z: Zod) =>
  z.object({
    name: z.string(),
    id: z.string(),
    kind: z.enum(['volume', 'snapshot', 'import']).describe('`import`: the volume of an unfinished import'),
    size: z.number(),
    ...figures(z),
  });

export type UsageTotalView = Infer<typeof usageTotalView>;
const usageTotalView = (z: Zod) =>
  z.object({
    name: z.string().nullable().describe('the account or the label value; null for the volumes without one'),
    volumes: z.number().describe('volumes and snapshots'),
    ...figures(z),
  });

export type StoreUsageView = Infer<typeof storeUsageView>;
const storeUsageView = (z: Zod) =>
  z.object({
    totalBytes: z.number().describe('all blocks, map pages and logs: the sum of the next five fields'),
    exclusiveBytes: z.number().describe('the sum over all volumes and snapshots'),
    sharedBytes: z.number().describe('what a volume or snapshot shares with another or with an object, counted once'),
    objectBytes: z.number().describe('what only objects and their index use'),
    trashBytes: z.number().describe('what only the trash uses'),
    unreferencedBytes: z.number().describe('what the next GC cycle frees; includes the data of unreadable maps'),
    reserveBytes: z
      .number()
      .describe('allocated in advance for work on a full store; part of `usedBytes`, but not of `totalBytes`'),
    usedBytes: z
      .number()
      .describe('of the whole file system or the pools, as in the cluster status: with classes, of `default`'),
    availableBytes: z.number().nullable(),
    ...quality(z),
  });

const maxAgeMs = (z: Zod) =>
  z.coerce.number().int().min(0).max(MAX_AGE_MS).optional().describe('accept a scan that started this long ago');

const limit = (z: Zod) => z.coerce.number().int().min(1).max(MAX_ROWS).optional().describe('only the first rows');

const isGrouping = (by: string) => by === 'account' || (by.startsWith('label:') && !labelKeyProblem(by.slice(6)));

export const usageOperations = {
  volumeUsage: {
    route: 'GET /v1/usage',
    summary: 'Measure the exclusive and shared bytes of volumes and snapshots, sorted by exclusive bytes',
    role: 'reader',
    kind: 'job',
    query: (z) =>
      z.strictObject({
        name: volumeName(z).optional().describe('only this volume or snapshot, by name or as id:42'),
        label: labelFilter(z),
        account: repeatable(z, accountName(z)),
        limit: limit(z),
        maxAgeMs: maxAgeMs(z),
      }),
    response: (z) => z.array(usageView(z)),
  },
  usageTotals: {
    route: 'GET /v1/usage/totals',
    summary: 'Measure what removing all volumes and snapshots of each account or label value frees',
    role: 'reader',
    kind: 'job',
    query: (z) =>
      z.strictObject({
        by: z.string().refine(isGrouping, 'must be `account` or `label:KEY`').describe('`account` or `label:KEY`'),
        limit: limit(z),
        maxAgeMs: maxAgeMs(z),
      }),
    response: (z) => z.array(usageTotalView(z)),
  },
  trashUsage: {
    route: 'GET /v1/usage/trash',
    summary: 'Measure what emptying the trash frees',
    role: 'reader',
    kind: 'job',
    query: (z) => z.strictObject({ maxAgeMs: maxAgeMs(z) }),
    response: (z) => z.object({ reclaimableBytes: z.number().describe('what only the trash uses'), ...quality(z) }),
  },
  storeUsage: {
    route: 'GET /v1/usage/store',
    summary: 'Measure everything in the store, and divide it into volumes, objects and garbage',
    role: 'reader',
    kind: 'job',
    query: (z) => z.strictObject({ maxAgeMs: maxAgeMs(z) }),
    response: storeUsageView,
  },
} as const satisfies Operations;
