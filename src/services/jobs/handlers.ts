/** The handlers for jobs. Each node has a table of its own jobs, and the id of a job names its node. */
import type { AdminHandlers } from '../../api/handlers.ts';
import type { JobList, JobView } from '../../api/jobs/jobs.ts';
import { hasRole, type Principal } from '../../api/roles.ts';
import { ArchipelagoError, pause } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { JOB_LIST_BYTES, type JobMethods } from '../../cluster/job-methods.ts';
import { type JobTable, nodeOfJob } from '../../gateway/admin/job-table.ts';
import type { Handlers, ParametersOf, ResultOf } from '../../rpc/index.ts';

/** A waiting request polls, because calls that stay open would use up the link's credit, which the leases need too. */
const POLL_MS = 100;

const mayControl = (principal: Principal, { role }: JobView) => hasRole(principal.role, role);

export function jobHandlers(cluster: ClusterAccess, table: JobTable) {
  const withResult = async (job: JobView, principal: Principal): Promise<JobView> =>
    job.state === 'done' && mayControl(principal, job)
      ? { ...job, result: await atJob(cluster, 'jobResult', { id: job.id }) }
      : job;
  return {
    listJobs: ({ query }) => listJobs(cluster, query.limit),
    async jobInfo({ id, query: { waitMs } }, { principal, signal }) {
      const { clock } = cluster;
      for (const endMs = clock.nowMs() + waitMs; ; await pause(clock, POLL_MS, signal)) {
        const job = await atJob(cluster, 'job', { id });
        if (job.state !== 'running' || clock.nowMs() >= endMs || signal.aborted) return withResult(job, principal);
      }
    },
    async cancelJob({ id }, { principal }) {
      const job = await atJob(cluster, 'job', { id });
      if (!mayControl(principal, job))
        throw new ArchipelagoError('forbidden', `cancelling job ${id} (${job.kind}) requires the role '${job.role}'`, {
          hint: 'use a token with that role',
        });
      return withResult(await atJob(cluster, 'cancelJob', { id, caller: principal.name }), principal);
    },
    reportProgress: async ({ id, body }, { principal }) => table.report(id, principal.name, body),
  } satisfies Partial<AdminHandlers>;
}

/** Serves the table of this node to all nodes. */
export function jobMethods(table: JobTable): Handlers<JobMethods> {
  return {
    jobs({ limit }) {
      let bytes = 0;
      return table.list(limit).filter((job) => {
        bytes += Buffer.byteLength(JSON.stringify(job)) + 1;
        return bytes < JOB_LIST_BYTES;
      });
    },
    job: ({ id }) => table.view(id),
    jobResult: ({ id }) => table.result(id),
    cancelJob: ({ id, caller }) => table.cancel(id, caller),
  };
}

/** Returns the jobs of all nodes. The list has no results, so every role may see it. */
export async function listJobs(cluster: ClusterAccess, limit: number): Promise<JobList> {
  const nodes = cluster.members();
  const lists = await cluster.tryNodes(nodes, 'jobs', () => ({ limit }));
  const keyOf = ({ finishedAt, startedAt }: JobView) => (finishedAt === null ? `1${startedAt}` : `0${finishedAt}`);
  const jobs = lists
    .flatMap((list) => list ?? [])
    .map((job) => ({ job, key: keyOf(job) }))
    .sort((a, b) => Number(a.key < b.key) - Number(a.key > b.key))
    .slice(0, limit)
    .map(({ job }) => job);
  return { jobs, missing: nodes.filter((_, index) => lists[index] === null) };
}

/** Calls the node of a job. */
async function atJob<Name extends Exclude<keyof JobMethods, 'jobs'>>(
  cluster: ClusterAccess,
  method: Name,
  parameters: ParametersOf<JobMethods, Name> & { id: string },
): Promise<ResultOf<JobMethods, Name>> {
  const { id } = parameters;
  const node = nodeOfJob(id);
  const unknown = () =>
    new ArchipelagoError('not-found', `there is no job '${id}'`, { hint: 'list them with `archipelago job ls`' });
  if (node === null || !cluster.members().includes(node)) throw unknown();
  try {
    return (await cluster.atNode(node, method, parameters as never)) as ResultOf<JobMethods, Name>;
  } catch (error) {
    const { code } = ArchipelagoError.from(error, method);
    if (code !== 'unavailable' && code !== 'timeout') throw error;
    throw new ArchipelagoError(code, `the state of job ${id} is unknown: its node ${node} does not respond`, {
      cause: error,
      hint: 'see `archipelago cluster status`; if the node has stopped, the job has ended with it',
    });
  }
}
