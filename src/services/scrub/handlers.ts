/** The handlers for the scrub, which the leader's schedule runs, and for the hashes of snapshots. */

import type { Output, ScrubView } from '../../api/admin.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { type JobControl, onAbort, startJob } from '../../api/jobs/job.ts';
import { ArchipelagoError, type VolumeId } from '../../base/index.ts';
import type { ObjectName } from '../../blocker/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { type RunJob, STORE_WATCHDOG } from '../../daemon/job/run.ts';
import { SharedWork, type WorkControl } from '../../daemon/shared-work.ts';
import { logOf, type Registry, refuseDoubtful, type VolumeRecord } from '../../registry/index.ts';
import { BLOCK_HASH_JOB, HASH_JOB, type SnapshotHash } from './methods.ts';
import { findingsView, nextScrubMs } from './worker.ts';

/** Each hash has a process of its own. Further requests wait. */
const MAX_HASHES = 4;

export function scrubHandlers(cluster: ClusterAccess, config: NodeConfig, runJob: RunJob) {
  const { registry } = cluster;
  const hashes = new SnapshotHashes(cluster, config, runJob);
  return {
    async startScrub() {
      await cluster.barrier();
      const latest = registry.scrub().run;
      const run = await cluster.propose({ type: 'beginScrub', startedAt: cluster.now(), isPeriodic: false });
      return { run, joined: run === latest };
    },
    async scrubStatus() {
      await cluster.barrier();
      return scrubView(cluster, config);
    },
    async cancelScrub() {
      await cluster.barrier();
      const { run, running } = registry.scrub();
      return { run: running && (await cluster.propose({ type: 'cancelScrub', run, canceledAt: cluster.now() })) };
    },
    acceptBlock: ({ body }) => acceptBlock(cluster, config, runJob, body as ObjectName),
    hashSnapshot: ({ name }) => startJob('hash', name, (job) => hashes.hash(name, job)),
    hashProgress: async ({ name }) => hashes.progress(await cluster.find(name)),
  } satisfies Partial<AdminHandlers>;
}

/** The entry of a healed block overrules the hashes of snapshots, and makes all nodes evict the block. */
async function acceptBlock(cluster: ClusterAccess, config: NodeConfig, runJob: RunJob, block: ObjectName) {
  const { registry, clock } = cluster;
  await cluster.barrier();
  const volumes = registry
    .sortedRecords()
    .filter(({ kind }) => kind === 'volume')
    .map((record) => ({ name: record.name, log: logOf(record) }));
  // The notices only reset the watchdog.
  const handlers = { hashed: () => undefined };
  const sha256 = await runJob(BLOCK_HASH_JOB, { config, block, volumes }, { ...STORE_WATCHDOG, handlers, clock });
  if (registry.scrub().running !== null)
    throw new ArchipelagoError('conflict', 'a scrub is running, and may have changed the block', {
      hint: 'run `archipelago scrub cancel`, and restore the block again',
    });
  await cluster.propose({ type: 'recordHealing', blocks: [{ ...block, sha256, failedDigest: null }] });
  return { ...block, sha256 };
}

function scrubView({ registry, clock }: ClusterAccess, config: NodeConfig): ScrubView {
  const nextMs = nextScrubMs(registry, config.scrub, clock.wallMs());
  return { ...scrubResults(registry), nextAt: nextMs === null ? null : new Date(nextMs).toISOString() };
}

export function scrubResults(registry: Registry): Omit<ScrubView, 'nextAt'> {
  const { run, running, last, canceledAt } = registry.scrub();
  return {
    running: running && {
      run,
      startedAt: running.startedAt,
      periodic: running.isPeriodic,
      ...findingsView(running.progress.findings),
      error: running.error,
    },
    last: last && {
      run: last.run,
      startedAt: last.startedAt,
      finishedAt: last.finishedAt,
      ...findingsView(last.findings),
    },
    damagedBlocks: registry.damageInUse().map(({ generation, index, sha256 }) => ({ generation, index, sha256 })),
    canceledAt,
  };
}

/** The hashes that this node computes. Requests for the same snapshot share one. */
class SnapshotHashes {
  private readonly cluster: ClusterAccess;
  private readonly config: NodeConfig;
  private readonly runJob: RunJob;
  private readonly shared = new SharedWork<VolumeId, SnapshotHash>();
  /** The hashes that have a process. */
  private readonly running = new Map<VolumeId, Promise<SnapshotHash>>();
  private readonly offsets = new Map<VolumeId, number>();

  constructor(cluster: ClusterAccess, config: NodeConfig, runJob: RunJob) {
    this.cluster = cluster;
    this.config = config;
    this.runJob = runJob;
  }

  async hash(name: string, job: JobControl): Promise<Output<'hashSnapshot'>> {
    const record = await this.cluster.find(name);
    const { id } = record;
    job.target = record.name;
    if (record.kind !== 'snapshot')
      throw new ArchipelagoError('invalid-argument', `'${record.name}' is not a snapshot, so its content may change`, {
        hint: `create one with \`archipelago volume snapshot ${record.name} SNAPSHOT\`, and hash that`,
      });
    refuseDoubtful(record);
    const hashing = this.shared.join(id, job, (control) => this.computeInTurn(record, control));
    const { hash, isStored } = await hashing.catch(async (error: unknown) => {
      job.signal.throwIfAborted();
      // The blocks are missing if the snapshot was removed meanwhile. Otherwise they are damaged.
      await this.cluster.find(`id:${id}`);
      if (!(error instanceof ArchipelagoError) || error.code !== 'not-found') throw error;
      const hint = `run \`archipelago volume check ${record.name}\``;
      throw new ArchipelagoError('corrupt', `'${record.name}' cannot be read: ${error.message}`, {
        cause: error,
        hint,
      });
    });
    return { name: record.name, hash, stored: isStored };
  }

  progress({ id, sizeBytes }: VolumeRecord): Output<'hashProgress'> {
    return this.running.has(id) ? { done: this.offsets.get(id) ?? 0, total: sizeBytes } : null;
  }

  private async computeInTurn(record: VolumeRecord, control: WorkControl): Promise<SnapshotHash> {
    const aborted = new Promise<void>((resolve) => onAbort(control.signal, resolve));
    while (this.running.size >= MAX_HASHES) {
      // The request that has started a hash reports its failure.
      await Promise.race([aborted, ...this.running.values()]).catch(() => undefined);
      control.signal.throwIfAborted();
    }
    const result = this.compute(record, control);
    this.running.set(record.id, result);
    return result;
  }

  private async compute({ id, root, sizeBytes, blockSizeBytes }: VolumeRecord, { signal, report }: WorkControl) {
    const { registry, clock } = this.cluster;
    // After a recovery, the object index may still be waiting for adoption.
    const usesIndex = !registry.awaitsAdoption;
    const parameters = { config: this.config, map: { root, sizeBytes, blockSizeBytes }, usesIndex };
    const hashed = ({ offset }: { offset: number }) => {
      const done = Math.max(offset, this.offsets.get(id) ?? 0);
      this.offsets.set(id, done);
      report({ done, total: sizeBytes, unit: 'bytes' });
    };
    try {
      return await this.runJob(HASH_JOB, parameters, { ...STORE_WATCHDOG, handlers: { hashed }, clock, signal });
    } finally {
      this.running.delete(id);
      this.offsets.delete(id);
    }
  }
}
