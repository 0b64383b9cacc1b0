/**
 * The parts of a control process that need no socket: leader workers, jobs, the drain and the admin handlers. The
 * daemon and the model test both run this assembly.
 */

import type { Clock, LivenessEpoch, Log, PinnedDirectory } from '../../base/index.ts';
import { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import type { Fanout } from '../../cluster/fanout/fanout.ts';
import { LeaderWorkers } from '../../cluster/leader-workers.ts';
import type { HangWatch } from '../../cluster/leases/hang-watch.ts';
import type { Propose } from '../../cluster/proposing.ts';
import type { DataMethods, NodeMethods } from '../../cluster/protocol.ts';
import { SealWorker } from '../../cluster/seal-worker.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { RunJob } from '../../daemon/job/run.ts';
import type { NodeKeys } from '../../daemon/node-keys.ts';
import { JobTable } from '../../gateway/admin/job-table.ts';
import type { RaftNode } from '../../raft/index.ts';
import { backupStoreOf, RegistryBackupWriter } from '../../recovery/registry-backup/writer.ts';
import { drainEndedError, type Registry } from '../../registry/index.ts';
import type { Caller, Handlers, ParametersOf } from '../../rpc/index.ts';
import { KeySharing } from '../../services/backups/key-sharing.ts';
import { BackupProcesses } from '../../services/backups/processes.ts';
import { BackupSweeper } from '../../services/backups/sweeper.ts';
import { MoveWorker } from '../../services/classes/move-worker.ts';
import { ScopedGcWorker } from '../../services/gc/scoped-worker.ts';
import { GcWorker } from '../../services/gc/worker.ts';
import { jobMethods } from '../../services/jobs/handlers.ts';
import { DrainMark } from '../../services/nodes/drain-mark.ts';
import { Draining, type DrainingOptions } from '../../services/nodes/draining.ts';
import { RemovedNodeSweeper } from '../../services/nodes/removed-node-sweeper.ts';
import { SubstituteOwners } from '../../services/nodes/substitute-owners.ts';
import { BackupWorkerHost } from '../../services/schedules/backups/host.ts';
import { ScheduleWorker } from '../../services/schedules/worker.ts';
import { ScrubWorker } from '../../services/scrub/worker.ts';
import { StandbyWorker } from '../../services/standby/worker.ts';
import { TrashExpiry } from '../../services/trash/expiry.ts';
import { ExportSnapshots } from '../../services/volumes/export-snapshots.ts';
import { ShrinkSweeper } from '../../services/volumes/shrink-sweeper.ts';
import { type AdminOptions, adminHandlers } from './handlers.ts';

export interface ServicesOptions extends Pick<DrainingOptions, 'others' | 'candidates'> {
  readonly node: string;
  readonly runId: string;
  readonly config: NodeConfig;
  /** A simulated node has no directory. */
  readonly home?: PinnedDirectory;
  /** A simulated node seals no files. */
  readonly keys?: NodeKeys;
  readonly registry: Registry;
  readonly clock: Clock;
  readonly log: Log;
  /** Raft and the links start later, because the links serve the `methods` of the services. */
  readonly raft: () => Pick<RaftNode, 'propose' | 'readBarrier' | 'status'>;
  readonly links: () => Pick<ClusterLinks, 'call' | 'memberNames'>;
  readonly fanout?: Fanout;
  /** Waits for a quorum without a timeout. */
  readonly propose: Propose;
  /** Resolves when this node has applied everything that was committed before the call. */
  readonly barrier: () => Promise<void>;
  /** Null while the data process is starting. */
  readonly livenessEpoch: () => LivenessEpoch | null;
  /** Calls this node's data process. */
  readonly request: Caller<DataMethods>;
  /** Without it, requests wait for a hung data process until their timeouts. */
  readonly hang?: HangWatch;
  readonly runJob: RunJob;
  /** Gives up the Raft leadership, if another voter can take it. */
  readonly resign?: () => Promise<void>;
}

export type Services = ReturnType<typeof createServices>;

export function createServices(options: ServicesOptions) {
  const { config, clock, raft, links, request } = options;
  const cluster = new ClusterAccess({
    ...options,
    raft: { propose: (...call) => raft().propose(...call), readBarrier: (...call) => raft().readBarrier(...call) },
    links: { call: (...call) => links().call(...call), memberNames: () => links().memberNames() },
  });
  const jobs = new JobTable(options);
  const backupKeys = new KeySharing(cluster, config.dataDirectory, options);
  const backupProcesses = new BackupProcesses(config, clock, options.runJob, backupKeys);
  const exports = new ExportSnapshots(cluster);
  const { methods: drainMethods, ...drain } = createDrain(options, cluster);

  const isEncrypted = backupProcesses.isStoreEncrypted;
  const context = { ...options, clusterId: config.clusterId, cluster, jobs, backupProcesses, isEncrypted };
  const scopedGc = new ScopedGcWorker(context);
  const gc = new GcWorker(context);
  const registryBackup = new RegistryBackupWriter({ ...context, store: backupStoreOf(request) });
  const workers = new LeaderWorkers(context, [
    new TrashExpiry(context),
    scopedGc,
    gc,
    new ScrubWorker(context),
    new ScheduleWorker(context),
    registryBackup,
    new SealWorker({ ...context, sealLogs: (seals) => request('sealLogs', { seals }) }),
    new BackupSweeper(context),
    new ShrinkSweeper(context),
    new StandbyWorker(context),
    new RemovedNodeSweeper(context),
    new MoveWorker(context),
  ]);

  const backupWorkers = new BackupWorkerHost(context);
  const methods = {
    ...jobMethods(jobs),
    ...drainMethods,
    saveBackup: () => registryBackup.save(),
    backupKey: ({ targetId }) => backupKeys.share(targetId),
    checkBackupTarget: (target) => backupProcesses.problemOf(target),
    pollBackupWorker: (poll) => backupWorkers.poll(poll),
    stopBackupWorker: ({ workerId }) => backupWorkers.stop(workerId),
    collectNow: () => gc.collectNow(),
    skippedScans: () => gc.skipped,
  } satisfies Partial<Handlers<NodeMethods>>;

  const own = { config, keys: options.keys, jobs, backupProcesses, backupKeys, exports };
  const createAdmin = (others: Omit<AdminOptions, keyof typeof own>) => adminHandlers(cluster, { ...own, ...others });

  return { cluster, jobs, exports, ...drain, workers, gc, scopedGc, registryBackup, backupKeys, methods, createAdmin };
}

function createDrain(options: ServicesOptions, cluster: ClusterAccess) {
  const { node, registry, request, resign, hang } = options;
  const drainMark = new DrainMark(options);
  const draining = new Draining({
    ...options,
    child: { request },
    stateOf: (other) => cluster.atNode(other, 'drainState', {}),
    isDrained: () => drainMark.mode !== undefined,
    ownedCount: () => registry.volumesOf(node).filter(({ owner }) => owner !== null).length,
  });
  const drain = async (batch: ParametersOf<NodeMethods, 'drain'>) => {
    drainMark.set(batch);
    // The response follows an acquisition of the object index that is in flight.
    await Promise.all([request('avoidIndex', {}), batch.continues || resign?.()]);
    const drained = await draining.drainBatch(batch);
    if (drainMark.mode === undefined) throw drainEndedError(node);
    return { node, ...drained };
  };
  const methods = {
    drain: (batch) => hang?.guard(() => drain(batch)) ?? drain(batch),
    drainTask: (query) => draining.tasks.status(query),
    drainState: () => draining.state,
  } satisfies Partial<Handlers<NodeMethods>>;
  return { drainMark, draining, substitutes: new SubstituteOwners(cluster, draining), methods };
}
