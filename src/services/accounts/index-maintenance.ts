/** Jobs on the object index. A check reads the store on this node; a repair runs on the owner of the index. */

import type { IndexCheckView } from '../../api/admin.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { type Job, type JobControl, startJob } from '../../api/jobs/job.ts';
import { type ClusterAccess, hadNoEffect } from '../../cluster/cluster-access.ts';
import { runTask } from '../../daemon/tasks.ts';
import { NO_INDEX_REPORT } from '../../objects/control-process.ts';

/** The lease of a dead owner expires well within this time. A hung owner may still complete its repair. */
const OWNER_RETRY = { timeoutMs: 30_000, intervalMs: 200, retryOn: hadNoEffect };

type IndexJob = Job<IndexCheckView>;

export function indexHandlers(cluster: ClusterAccess) {
  const progressAt = (node: string) => cluster.atNode(node, 'indexProgress', {});
  const findIndex = async () => {
    await cluster.barrier();
    return cluster.registry.table();
  };
  /** The running repair that was requested on this node. */
  let repair: { owner: string } | null = null;

  function startCheck(): IndexJob {
    return startJob('objects-check', null, async (job) => {
      const record = await findIndex();
      if (record === null) return NO_INDEX_REPORT;
      const users = cluster.registry.users();
      const roles = Object.fromEntries(
        users.map(
          ({ account, name, role, addedByTenant }) =>
            [`${account}:${name}`, addedByTenant ? 'tenant-member' : role] as const,
        ),
      );
      const request = { record, roles };
      const node = cluster.dataNode;
      return runTask(job, {
        clock: cluster.clock,
        start: (task) => cluster.atNode(node, 'checkIndex', { ...request, ...task }),
        status: (query) => cluster.atNode(node, 'task', query),
        isHarmless: true,
      });
    });
  }

  function startRepair(): IndexJob {
    const current = { owner: cluster.node };
    const work = (job: JobControl) =>
      cluster.followOwner(
        findIndex,
        async (record) => {
          if (record === null) return NO_INDEX_REPORT;
          const owner = cluster.ownerOf(record);
          current.owner = owner;
          return runTask(job, {
            clock: cluster.clock,
            start: (task) => cluster.atNode(owner, 'repairIndex', { record, ...task }, undefined, job.signal),
            status: (query) => cluster.atNode(owner, 'task', query),
          });
        },
        OWNER_RETRY,
      );
    const job = startJob('objects-repair', null, work);
    repair = current;
    void Promise.allSettled([job.result]).then(() => {
      if (repair === current) repair = null;
    });
    return job;
  }

  return {
    checkObjects: startCheck,
    repairObjects: ({ body }) => (body.acceptLoss ? startRepair() : startCheck()),
    objectsProgress: () => progressAt(repair?.owner ?? cluster.dataNode),
  } satisfies Partial<AdminHandlers>;
}
