/** The measurements that `archipelago doctor` needs in addition to the cluster status. */
import type { Infer, Operations, Zod } from './operation.ts';

/** The part of `NodeDiagnostics` that each node measures locally. */
export type NodeMeasurements = Omit<NodeDiagnostics, 'name' | 'clockOffsetMs' | 'roundTripMs'>;

export type WorkerStatus = Infer<typeof workerStatus>;
const workerStatus = (z: Zod) =>
  z.object({
    name: z.string(),
    awaitsAdoption: z.boolean().describe('it does no work until `gc adopt` has completed a recovery'),
    lastSuccessAt: z.string().nullable().describe('null if no run has succeeded on this node since its start'),
    lastError: z.object({ at: z.string(), code: z.string(), message: z.string() }).nullable(),
    consecutiveErrors: z.number().describe('since the last success or election'),
    failing: z.boolean().describe('its runs have failed for ten seconds or more, and still do'),
    stalled: z.boolean().describe('a run has made no progress for too long'),
    waiting: z
      .array(z.object({ name: z.string(), error: z.string() }))
      .exactOptional()
      .describe('only for `schedules`: those whose runs have waited for their backup targets for ten seconds or more'),
  });

export type NodeDiagnostics = Infer<typeof nodeDiagnostics>;
const nodeDiagnostics = (z: Zod) =>
  z.object({
    name: z.string(),
    clockOffsetMs: z.number().describe("its wall clock minus the responding node's, accurate to half of `roundTripMs`"),
    roundTripMs: z.number(),
    logSyncsMs: z.array(z.number()).describe('latencies of the latest 20 Raft log syncs within the last 15 minutes'),
    openFileLimits: z
      .array(z.object({ process: z.enum(['control', 'data', 'front']), limit: z.number() }))
      .describe('one entry per running process; a front inside the control process has none'),
    gcIntervalMs: z.number(),
    unprotectedAdminUrl: z
      .string()
      .optional()
      .describe('only for an admin port beyond loopback without TLS or `http.insecure`; since 0.8.0'),
    lacksTrustedProxies: z
      .literal(true)
      .optional()
      .describe('only for a node with an object gateway, but without `objects.trustedProxies`; since 0.8.0'),
    workers: z.array(workerStatus(z)).optional().describe('the background work, only on the leader'),
  });

export type DiagnosticsView = Infer<typeof diagnosticsView>;
const diagnosticsView = (z: Zod) =>
  z.object({
    configFile: z.string().describe('the node.toml of the responding node'),
    urls: z
      .object({ admin: z.string().nullable(), gateway: z.string().nullable() })
      .describe("the responding node's admin port and object gateway; null if it has none"),
    gc: z.object({
      suspended: z.boolean(),
      pending: z.boolean().describe('data was removed since the last cycle started'),
    }),
    members: z
      .array(z.object({ name: z.string(), addresses: z.array(z.string()) }))
      .describe('all nodes, with the multiaddrs of their control processes'),
    nodes: z.array(nodeDiagnostics(z)).describe('the nodes that responded'),
  });

export const diagnosticsOperations = {
  diagnostics: {
    route: 'GET /v1/diagnostics',
    summary: 'Show clock offsets, log latencies and file limits of the nodes, for `doctor`; needs no quorum',
    role: 'reader',
    response: diagnosticsView,
  },
} as const satisfies Operations;
