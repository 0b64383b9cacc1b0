/** Operations on jobs. Any node lists, shows and cancels the jobs of all nodes. */
import { errorBody, flag, timestamp } from '../fields.ts';
import type { Infer, Operations, Zod } from '../operation.ts';
import { ROLES } from '../roles.ts';
import { DEFAULT_LISTED_JOBS, MAX_LISTED_JOBS } from './limits.ts';

const MAX_WAIT_MS = 60_000;

/** The response header in which a stream operation names its job. */
export const JOB_HEADER = 'x-archipelago-job';

export const jobPath = (id: string) => `/v1/jobs/${encodeURIComponent(id)}`;

export type JobProgress = Infer<typeof jobProgress>;
const jobProgress = (z: Zod) =>
  z.object({
    done: z.number(),
    total: z.number().nullable().describe('null if it is unknown'),
    unit: z.string().describe('a plural noun, such as `bytes`, `records` or `volumes`'),
    waiting: z.string().exactOptional().describe('why the job waits, as for its backup target'),
    phase: z.string().exactOptional().describe('the current step, if each step has its own count'),
  });

export type JobView = Infer<typeof jobView>;
export const jobView = (z: Zod) =>
  z.object({
    id: z.string().describe('unique, also across restarts'),
    kind: z.string().describe('such as `check`, `hash`, `clone`, `drain`, `import`, `export`, `move`, `gc` or `scrub`'),
    target: z.string().nullable().describe('the volume, object or node that the job works on'),
    node: z.string().describe('the node that runs the job'),
    caller: z.string().nullable().describe('null for GC, scrubs, moves and scheduled runs, which the leader starts'),
    role: z.enum(ROLES).describe('the least role that may cancel the job and see its result'),
    state: z.enum(['running', 'done', 'failed', 'cancelled']),
    startedAt: timestamp(z),
    finishedAt: timestamp(z).nullable(),
    progress: jobProgress(z).nullable(),
    cancellable: z.boolean().describe('the job is running, and a cancellation would stop it'),
    cancelledBy: z.string().nullable().describe('who requested a cancellation, even if it came too late'),
    ok: z.boolean().nullable().describe('false if a finished check or scrub found damage; null for other jobs'),
    result: z.unknown().describe('the response of the blocking call; null in lists, and for a lower role'),
    error: errorBody(z).nullable(),
  });

export type JobList = Infer<typeof jobList>;
const jobList = (z: Zod) =>
  z.object({
    jobs: z.array(jobView(z)).describe('running jobs first, then the newest first'),
    missing: z.array(z.string()).describe('nodes whose jobs are unknown, because they do not respond'),
  });

const idOnly = (z: Zod) => z.strictObject({ id: z.string().min(1).max(255) });

export const jobOperations = {
  listJobs: {
    route: 'GET /v1/jobs',
    summary: 'List the running and recent jobs of all nodes; needs no quorum',
    role: 'reader',
    query: (z) =>
      z.strictObject({ limit: z.coerce.number().int().min(1).max(MAX_LISTED_JOBS).default(DEFAULT_LISTED_JOBS) }),
    response: jobList,
  },
  jobInfo: {
    route: 'GET /v1/jobs/:id',
    summary: 'Show a job with its progress or its result',
    role: 'reader',
    params: idOnly,
    query: (z) =>
      z.strictObject({
        waitMs: z.coerce.number().int().min(0).max(MAX_WAIT_MS).default(0).describe('wait this long for its end'),
      }),
    response: jobView,
  },
  cancelJob: {
    route: 'POST /v1/jobs/:id/cancel',
    summary: 'Cancel a job, and wait a few seconds for its end; a job that has finished keeps its state',
    role: 'operator',
    params: idOnly,
    response: jobView,
  },
  reportProgress: {
    route: 'POST /v1/jobs/:id/progress',
    summary: 'Report the progress of an import, export, backup or restore, as its client, to its node',
    role: 'operator',
    params: idOnly,
    body: (z) =>
      z.strictObject({
        done: z.int().min(0).describe('bytes'),
        total: z.int().min(0).nullable(),
        waiting: z.string().max(2000).optional().describe('why the client waits for its backup target'),
        complete: flag(z, 'the export has read all data, and can no longer be cancelled'),
      }),
    response: jobView,
  },
} as const satisfies Operations;
