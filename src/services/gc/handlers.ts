/** The handlers for garbage collection. The cycles themselves are run by the leader's schedule. */
import type { GcView } from '../../api/admin.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { type ArchipelagoError, retryUntil } from '../../base/index.ts';
import type { BackupParts } from '../../blocker/index.ts';
import { type ClusterAccess, RETRY_MS } from '../../cluster/cluster-access.ts';
import { proposeUntilKnown } from '../../cluster/proposing.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { RunJob } from '../../daemon/job/run.ts';
import type { IndexCaller } from '../../objects/index.ts';
import type { RaftNode } from '../../raft/index.ts';
import { type AdoptionOptions, adopt } from '../../recovery/adoption/adoption.ts';
import { planInChild } from '../../recovery/adoption/child.ts';
import { type GcRecord, gcSuspendedError, rewordError } from '../../registry/index.ts';
import type { Caller } from '../../rpc/index.ts';
import { refuseAbandoned } from '../volumes/volume-change.ts';
import { unprotectRecovered } from './unprotecting.ts';

/** How long `collect` waits for its cycle to start. */
const START_TIMEOUT_MS = 10_000;
/** A new owner of the object index waits up to 12 s for the gateways' reports, and one of version 0.7.0 up to 70 s. */
const NEW_OWNER_RETRY = {
  timeoutMs: 90_000,
  // Only this node's data process leads to the index.
  retryOn: ({ code, reason }: ArchipelagoError) =>
    (code === 'unavailable' || code === 'timeout') && reason !== 'hung' && reason !== 'hung-in-flight',
};
const PROGRESS_TIMEOUT_MS = 1000;

export interface GcHandlerOptions {
  readonly config: NodeConfig;
  readonly raft: RaftNode;
  /** Calls this node's data process. */
  readonly request: Caller<DataMethods>;
  /** Calls the owner of the object index. */
  readonly files: IndexCaller;
  readonly localBases: BackupParts;
  /** Absent where no other process can open the store. */
  readonly runJob?: RunJob;
}

export function gcHandlers(
  cluster: ClusterAccess,
  { config, raft, request, files, localBases, runJob }: GcHandlerOptions,
) {
  const { registry, clock } = cluster;
  return {
    collect: async ({ query }, { signal }) => ({
      cycle: await startCycle(cluster, { raft, files }, query.now, signal),
    }),
    collectionStatus: () => gcStatus(cluster, raft),
    async adopt({ body: { dryRun, acceptLoss } }, { signal }) {
      await cluster.barrier();
      const propose: AdoptionOptions['propose'] = (command) => proposeUntilKnown(raft, clock, command);
      const options = { clusterId: config.clusterId, registry, clock, propose, request, localBases };
      const plan = runJob && (() => planInChild(options, config, runJob, signal));
      return adopt(options, { dryRun, acceptsLoss: acceptLoss }, plan);
    },
    unprotectRecovered: (_, { signal }) => unprotectRecovered(cluster, signal),
  } satisfies Partial<AdminHandlers>;
}

/** Starts a full scan, and returns its number. With `isNow`, it includes the data of deleted objects. */
export async function startCycle(
  cluster: ClusterAccess,
  { raft, files }: Pick<GcHandlerOptions, 'raft' | 'files'>,
  isNow: boolean,
  signal: AbortSignal,
): Promise<number> {
  const { registry, clock } = cluster;
  if (registry.awaitsAdoption) throw rewordError(gcSuspendedError().toBody());
  if (isNow && registry.table() !== null) await releaseDeleted(cluster, files, signal);
  const cycle = await cluster.propose({ type: 'requestCollection' });
  // The leader may change meanwhile, and a new leader would start the cycle only on its own schedule.
  await retryUntil({ clock, timeoutMs: START_TIMEOUT_MS, intervalMs: RETRY_MS }, async () => {
    if (registry.collection().cycle >= cycle) return true;
    const { leader } = raft.status();
    if (leader !== null) await cluster.tryNode(leader, 'collectNow', {});
    return false;
  });
  return cycle;
}

/** Makes the data of deleted objects collectable. The wait ends early without a quorum, or if the client has left. */
async function releaseDeleted(cluster: ClusterAccess, files: IndexCaller, signal?: AbortSignal): Promise<void> {
  const release = async () => {
    refuseAbandoned(signal);
    const { registry } = cluster;
    const epoch = registry.table()?.epoch;
    const nodes = cluster.members();
    // The blocks of a gateway that does not respond wait for a later cycle.
    const reports = await cluster.tryNodes(nodes, 'releaseGenerations', () => ({}));
    const isComplete = nodes.every((node, place) => reports[place] === true || !registry.node(node)?.alive);
    await files('giveUpGraves', isComplete ? { reportedEpoch: epoch } : {});
  };
  await cluster.followOwner(() => cluster.barrier(), release, NEW_OWNER_RETRY);
}

function withoutUndefined({ removals, ...cycle }: NonNullable<GcRecord['last']>): GcView['last'] {
  return { ...cycle, ...(removals !== undefined && { removals }) };
}

/** Returns the full scan, or else the leader's scoped cycle. */
async function runningCycle(cluster: ClusterAccess, leader: string | null) {
  const { running } = cluster.registry.collection();
  const node = running?.node ?? (cluster.registry.removals.size > 0 ? leader : null);
  if (node === null) return { running, progress: null };
  // Null is a valid response here, so `tryNode` would hide a failure.
  const reported = await cluster.atNode(node, 'collection', {}, PROGRESS_TIMEOUT_MS).catch(() => 'failed' as const);
  if (reported === 'failed') return { running, progress: null, unresponsiveNodes: [node] };
  const startedAt = reported?.scopedStartedAt;
  if (running === null && reported && startedAt !== undefined)
    return { running: { cycle: reported.cycle, node, startedAt }, progress: reported };
  // A node that has not yet started the current cycle may report an earlier one.
  return { running, progress: startedAt === undefined && reported?.cycle === running?.cycle ? reported : null };
}

async function gcStatus(cluster: ClusterAccess, raft: RaftNode): Promise<GcView> {
  await cluster.barrier();
  const { leader } = raft.status();
  const [{ running, progress, unresponsiveNodes }, skipped] = await Promise.all([
    runningCycle(cluster, leader),
    leader === null ? null : cluster.tryNode(leader, 'skippedScans', {}),
  ]);
  const { last, totals, scopedFailure } = cluster.registry.collection();
  const pendingRemovals = cluster.registry.removals.size;
  return {
    running: running && {
      cycle: running.cycle,
      node: running.node,
      startedAt: running.startedAt,
      phase: progress?.phase ?? 'unknown',
      pass: progress?.pass ?? 0,
      volumesRead: progress?.volumesRead ?? 0,
      volumes: progress?.volumes ?? 0,
      pagesRead: progress?.pagesRead ?? 0,
      listed: progress?.listed ?? 0,
      freedBytes: progress?.freedBytes ?? 0,
      freedObjects: progress?.freedObjects ?? 0,
    },
    last: last && withoutUndefined(last),
    ...(scopedFailure && { scopedFailure }),
    ...(skipped && { skipped }),
    ...(pendingRemovals > 0 && { pendingRemovals }),
    ...(unresponsiveNodes && { unresponsiveNodes }),
    cycles: totals.cycles,
    freedBytes: totals.freedBytes,
    freedObjects: totals.freedObjects,
  };
}
