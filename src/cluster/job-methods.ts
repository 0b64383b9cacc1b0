/** The RPC methods by which a node serves its job table. */
import type { JobView } from '../api/jobs/jobs.ts';
import { method } from '../rpc/index.ts';

/** The most that one node contributes to a list. */
export const JOB_LIST_BYTES = 512 << 10;

const JOB_QUERY = { timeoutMs: 5000, idempotent: true, replyBytes: 16 << 10 };

export const JOB_METHODS = {
  jobs: method<{ limit: number }, JobView[]>({ ...JOB_QUERY, replyBytes: JOB_LIST_BYTES + 1024 }),
  /** The view has no result. */
  job: method<{ id: string }, JobView>(JOB_QUERY),
  jobResult: method<{ id: string }, unknown>({ timeoutMs: 30_000, idempotent: true }),
  cancelJob: method<{ id: string; caller: string }, JobView>({ ...JOB_QUERY, timeoutMs: 10_000 }),
};

export type JobMethods = typeof JOB_METHODS;
