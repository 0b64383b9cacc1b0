/** The handlers of `node drain` and `node resume`, which any node serves. */

import type { AdminHandlers } from '../../api/handlers.ts';
import { type JobControl, startJob } from '../../api/jobs/job.ts';
import { ArchipelagoError, retryUntil } from '../../base/index.ts';
import { type ClusterAccess, OWNER_TIMEOUT_MS, RETRY_MS, unknownNode } from '../../cluster/cluster-access.ts';
import { addressedTo } from '../../cluster/node-handlers.ts';
import { runTask } from '../../daemon/tasks.ts';
import { type NodeRecord, resumptionsOf } from '../../registry/index.ts';
import { refuseAbandoned } from '../volumes/volume-change.ts';
import { drainCompletely } from './drain.ts';

export function drainHandlers(cluster: ClusterAccess) {
  return {
    drainNode({ body }) {
      const node = body.node ?? cluster.node;
      return startJob('drain', node, (job) => (body.maintenance ? beginMaintenance : drain)(cluster, node, job));
    },
    async resumeNode({ body }, { signal }) {
      const record = await findNode(cluster, body.node ?? cluster.node);
      refuseAbandoned(signal);
      return { node: record.name, wasDrained: await resume(cluster, record) };
    },
  } satisfies Partial<AdminHandlers>;
}

async function findNode(cluster: ClusterAccess, node: string): Promise<NodeRecord> {
  await cluster.barrier();
  const record = cluster.registry.node(node);
  if (record === null) throw unknownNode(node);
  return record;
}

async function drain(cluster: ClusterAccess, node: string, job: JobControl) {
  await cluster.barrier().catch((error: unknown) => {
    // A node must be able to drain itself without a quorum.
    if (node !== cluster.node) throw error;
  });
  return drainCompletely(batchesOf(cluster, node, resumptionsOf(cluster.registry.node(node)), job), job);
}

async function beginMaintenance(cluster: ClusterAccess, node: string, job: JobControl) {
  const { registry, clock } = cluster;
  const resumptions = resumptionsOf(await findNode(cluster, node));
  job.signal.throwIfAborted();
  const { alive } = await cluster.propose({ type: 'beginMaintenance', name: node, resumptions });
  const drainBatch = batchesOf(cluster, node, resumptions, job);
  const nothing = { node, moved: 0 };
  // A node that is down needs no drain once its volumes have failed over.
  const unlessDown = async (error: unknown) => {
    const { code } = ArchipelagoError.from(error, `draining ${node}`);
    const wait = { clock, timeoutMs: OWNER_TIMEOUT_MS, intervalMs: RETRY_MS, signal: job.signal };
    const ownsNothing = () => registry.volumesOf(node).every(({ owner }) => owner === null);
    if ((code === 'unavailable' || code === 'timeout') && (await retryUntil(wait, ownsNothing)))
      return { ...nothing, left: 0 };
    throw error;
  };
  return alive ? drainCompletely((before) => drainBatch(before).catch(unlessDown), job) : nothing;
}

/** Returns the function that drains one batch. It receives the number of volumes that earlier batches have moved. */
function batchesOf(cluster: ClusterAccess, node: string, resumptions: number, job: JobControl) {
  return (before: number) => {
    const addressed = node === cluster.node ? {} : addressedTo(cluster.registry, node);
    const request = { ...addressed, resumptions, continues: before > 0 };
    return runTask(job, {
      clock: cluster.clock,
      start: (task) => cluster.atNode(node, 'drain', { ...task, ...request }, undefined, job.signal),
      status: (query) => cluster.atNode(node, 'drainTask', query),
      toJobProgress: ({ done, total, unit }) => ({ done: before + done, total: before + total!, unit }),
    });
  };
}

async function resume(cluster: ClusterAccess, record: NodeRecord): Promise<boolean> {
  const { name, alive, drained } = record;
  await cluster.propose({ type: 'resumeNode', name, resumptions: resumptionsOf(record) });
  // The next drain of another node must already find this one serving.
  if (alive) await cluster.tryNode(name, 'settle', {});
  return drained !== undefined;
}
