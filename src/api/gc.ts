/** Operations on garbage collection (GC). */
import { errorBody, flag, queryFlag, timestamp } from './fields.ts';
import type { Infer, Operations, Zod } from './operation.ts';

const freed = (z: Zod) => ({ freedBytes: z.number(), freedObjects: z.number() });
const cycle = (z: Zod) => ({ cycle: z.number(), node: z.string(), startedAt: timestamp(z) });

export type GcView = Infer<typeof gcView>;
const gcView = (z: Zod) =>
  z.object({
    running: z
      .object({
        ...cycle(z),
        phase: z.enum(['marking', 'waiting', 'sweeping', 'unknown']),
        pass: z.number().describe('starts at 1'),
        volumesRead: z.number(),
        volumes: z.number(),
        pagesRead: z.number(),
        listed: z.number().describe('block objects and pages examined in this pass'),
        ...freed(z),
      })
      .nullable()
      .describe('the counts are 0 if the node that runs the cycle does not respond'),
    last: z
      .object({
        ...cycle(z),
        finishedAt: timestamp(z),
        ...freed(z),
        error: errorBody(z).nullable().describe('why the cycle ended early'),
        removals: z
          .number()
          .exactOptional()
          .describe('the removals that a scoped cycle collected; absent for a full scan'),
      })
      .nullable(),
    scopedFailure: z
      .object({ node: z.string(), finishedAt: timestamp(z), removals: z.number(), error: errorBody(z) })
      .exactOptional()
      .describe('the last failure of a scoped cycle, until a later cycle succeeds; from feature level 8'),
    skipped: z
      .object({ scans: z.number(), lastAt: timestamp(z) })
      .exactOptional()
      .describe('the periodic scans since the last full one that were skipped, as nothing had changed'),
    pendingRemovals: z
      .number()
      .exactOptional()
      .describe('the removals that await or are in a scoped cycle; absent if there are none'),
    unresponsiveNodes: z
      .array(z.string())
      .exactOptional()
      .describe('only if the node that may run a cycle did not respond; `running` is then incomplete'),
    cycles: z.number().describe('the number of finished cycles'),
    ...freed(z),
  });

const entry = (z: Zod) => z.object({ id: z.string(), name: z.string(), kind: z.enum(['volume', 'snapshot', 'table']) });

export type AdoptionView = Infer<typeof adoptionView>;
const adoptionView = (z: Zod) =>
  z.object({
    copy: z.object({ savedAt: z.string(), index: z.number() }).nullable().describe('the registry backup that was used'),
    problems: z
      .array(z.string())
      .describe('registry backups that are unreadable or not fully applied, with the reasons'),
    adopted: z.array(
      entry(z).extend({
        size: z.number(),
        was: z.string().describe('the previous name; it differs from `name` if it is taken now'),
        from: z
          .enum(['copy', 'log'])
          .describe('`log`: only its log was found, so the name is generated, and size and block size are estimates'),
      }),
    ),
    changed: z
      .array(entry(z).extend({ was: z.string(), size: z.number() }))
      .describe('already registered, but renamed, labelled, grown or reverted since'),
    gone: z
      .array(entry(z).extend({ reason: z.string() }))
      .describe('dropped: unreadable, or incomplete because they were removed before the cluster was lost'),
    doubtful: z
      .array(entry(z).extend({ reason: z.string() }))
      .exactOptional()
      .describe('damaged or possibly stale; kept, but not served until the operator accepts them'),
    warnings: z
      .array(entry(z).extend({ reason: z.string() }))
      .exactOptional()
      .describe('kept and served, but possibly incomplete or no longer needed; absent if empty'),
    keys: z
      .array(z.object({ account: z.string(), name: z.string(), key: z.string(), change: z.enum(['added', 'revoked']) }))
      .exactOptional()
      .describe('changes of the keys of users in the lost history; absent if empty'),
    unconfirmedKeys: z
      .array(z.object({ account: z.string(), name: z.string(), key: z.string() }))
      .exactOptional()
      .describe('valid, but possibly revoked in the lost history; absent if empty'),
    unconfirmedSignOns: z
      .array(z.object({ account: z.string(), name: z.string() }))
      .exactOptional()
      .describe('users whose single sign-on the lost history may have ended; absent if empty'),
    unconfirmedUsers: z
      .array(z.object({ account: z.string(), name: z.string() }))
      .exactOptional()
      .describe('valid, but possibly removed or given a new key in the lost history; absent if empty'),
    users: z
      .array(
        z.object({
          account: z.string(),
          name: z.string(),
          change: z.enum(['added', 'key', 'removed', 'suspended', 'resumed', 'linked', 'unlinked']),
        }),
      )
      .exactOptional()
      .describe('changes from a registry backup that is newer than the recovered state'),
    secretRotated: z.boolean().exactOptional().describe('that backup has a newer token signing secret'),
    s3SecretChanged: z.boolean().exactOptional().describe('that backup has a newer S3 secret'),
    revokedTokens: z
      .array(z.string())
      .exactOptional()
      .describe('admin API tokens that were revoked according to that backup'),
    revokedGrants: z
      .array(z.object({ volume: z.string(), client: z.string() }))
      .exactOptional()
      .describe('NBD grants that were revoked or changed according to that backup; absent if empty'),
    unprunedSchedules: z
      .array(z.string())
      .exactOptional()
      .describe('schedules that prune nothing until `backup confirm` or a new retention; absent if empty'),
    collects: z.boolean().describe('GC is enabled again'),
  });

export const gcOperations = {
  collect: {
    route: 'POST /v1/gc',
    summary: 'Start a garbage collection cycle, without waiting for it to finish',
    role: 'operator',
    query: (z) =>
      z.strictObject({
        now: queryFlag(z, 'also reclaim deleted and overwritten objects, which aborts their downloads'),
      }),
    response: (z) =>
      z.object({
        cycle: z
          .number()
          .describe('the first cycle that covers all earlier removals; done when `last.cycle` reaches it'),
      }),
  },
  collectionStatus: {
    route: 'GET /v1/gc',
    summary: 'Show the running GC cycle, the last one, and the total space reclaimed',
    role: 'reader',
    response: gcView,
  },
  adopt: {
    route: 'POST /v1/gc/adopt',
    summary: 'After a recovery, adopt the volumes that the lost registry left in the store, and resume GC',
    role: 'admin',
    body: (z) =>
      z
        .strictObject({
          dryRun: flag(z, 'only report what would be adopted'),
          acceptLoss: flag(z, 'continue even without a backup of the lost registry, or with unreadable logs'),
        })
        .prefault({}),
    response: adoptionView,
  },
  unprotectRecovered: {
    route: 'POST /v1/gc/unprotect',
    summary: 'End the protection that an adoption gave to the snapshots of backups',
    role: 'operator',
    response: (z) => z.object({ unprotected: z.array(z.object({ id: z.string(), name: z.string() })) }),
  },
} as const satisfies Operations;
