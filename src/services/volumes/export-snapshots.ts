/**
 * Temporary snapshots for exports and for clones of volumes. That of an export is removed when the client's connection
 * closes, or its job is cancelled. A label identifies those that a crashed node leaves behind, and its next start
 * removes them.
 */

import type { VolumeView } from '../../api/admin.ts';
import type { Input, Stream } from '../../api/handlers.ts';
import { type Job, onAbort, startJob } from '../../api/jobs/job.ts';
import { ArchipelagoError, EXPORT_LABEL, temporaryKindOf, withSuffix, withTimeout } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { incarnationOf, type VolumeRecord } from '../../registry/index.ts';
import { cleanUpInBackground, retryCleanup } from './cleanup.ts';
import { disconnectClients } from './clients.ts';
import { labelVolume, takeSnapshot } from './handlers.ts';
import { viewVolume } from './lists.ts';
import { removeRecord } from './removing.ts';

/** How long the job waits for the removal, which fails while the reader is attached or there is no quorum. */
const REMOVAL = { timeoutMs: 10 * 60_000, intervalMs: 200 };
/** How long the response to a clone waits for that removal, which then continues without it. */
const CLONE_REMOVAL_WAIT_MS = 10_000;
/** The names that `volume export`, `cloneVolume` and `FormerState` choose. */
const GENERATED_NAME = /@(export-[0-9a-f]{8}|clone-.+-\d+-\d+|before-(revert|shrink)-\d{8}T\d{6}Z(-\d+)?)$/;

export class ExportSnapshots {
  private readonly cluster: ClusterAccess;
  /** The names of the snapshots that this process has taken and not yet removed. */
  private readonly active = new Set<string>();
  private cloneCount = 0;

  constructor(cluster: ClusterAccess) {
    this.cluster = cluster;
  }

  async begin({ volume, name }: Input<'beginExport'>['body'], connection: AbortSignal): Promise<Stream<VolumeView>> {
    if (name === undefined) return this.beginOfSnapshot(volume, connection);
    const { cluster } = this;
    const snapshot = await this.take(volume, name, connection);
    const job = startExport(volume, connection, (isCancelled) => this.cleanUp(snapshot, { isCancelled }));
    try {
      // The snapshot has the label already. This command gives it a revision, for `mayBeRenamed`.
      const value = await labelVolume(cluster, name, { [EXPORT_LABEL]: cluster.node });
      connection.throwIfAborted();
      return { value, job };
    } catch (error) {
      job.cancel();
      throw error;
    }
  }

  /** Runs `clone` with a snapshot of the volume, and removes the snapshot afterwards. */
  async cloneVolume(
    volume: VolumeRecord,
    connection: AbortSignal,
    clone: (snapshot: VolumeRecord) => Promise<VolumeRecord>,
  ): Promise<VolumeRecord> {
    const { cluster } = this;
    const name = withSuffix(volume.name, `@clone-${cluster.node}-${cluster.livenessEpoch()}-${++this.cloneCount}`);
    const snapshot = await this.take(`id:${volume.id}`, name, connection);
    try {
      return await clone(snapshot);
    } finally {
      // After the timeout, the removal continues in the background.
      await withTimeout(this.cleanUp(snapshot), CLONE_REMOVAL_WAIT_MS, cluster.clock).catch(() => undefined);
    }
  }

  private async take(volume: string, name: string, connection: AbortSignal): Promise<VolumeRecord> {
    const { cluster } = this;
    if (this.active.has(name))
      throw new ArchipelagoError('exists', `the name '${name}' is taken`, { hint: 'choose another name' });
    this.active.add(name);
    return takeSnapshot(cluster, volume, name, connection, cluster.node).catch((error: unknown) => {
      this.active.delete(name);
      if (error instanceof ArchipelagoError && error.code === 'timeout') this.removeIfTaken(name);
      throw error;
    });
  }

  /** The owner may have taken a snapshot although its response was lost. */
  private removeIfTaken(name: string): void {
    const { cluster } = this;
    cleanUpInBackground(cluster, async () => {
      await cluster.barrier();
      const record = cluster.registry.byName(name);
      if (record !== null && this.isLeftover(record)) await this.cleanUp(record);
    });
  }

  private isLeftover(record: VolumeRecord): boolean {
    const isOwn = temporaryKindOf(record) === 'export' && record.labels[EXPORT_LABEL] === this.cluster.node;
    return isOwn && !this.active.has(record.name);
  }

  private async beginOfSnapshot(name: string, connection: AbortSignal): Promise<Stream<VolumeView>> {
    const record = await this.cluster.find(name);
    if (record.kind === 'volume')
      throw new ArchipelagoError('invalid-argument', `'${record.name}' is a volume, whose content may change`, {
        hint: "name a temporary snapshot in 'name'",
      });
    const value = await viewVolume(this.cluster, record);
    return { value, job: startExport(record.name, connection, async () => undefined) };
  }

  /** Removes the snapshots that exports left behind before this start of the node. Needs a quorum. */
  async removeLeftovers(): Promise<void> {
    const { registry, node } = this.cluster;
    const leftovers = registry
      .byIds(registry.indexes.byLabel(EXPORT_LABEL).ids(node))
      // A recovery may have lost the rename or the protection of an earlier one.
      .filter(({ id }) => incarnationOf(id) === registry.incarnation)
      .filter((record) => this.isLeftover(record));
    await Promise.all(leftovers.map((snapshot) => this.cleanUp(snapshot, { isKept: this.mayBeRenamed(snapshot) })));
  }

  /** A record that 0.4.0 stored has no revision, and still has the label if the operator has renamed the snapshot. */
  private mayBeRenamed({ id, name }: VolumeRecord): boolean {
    return this.cluster.registry.revisionsOf(id).settings === 0 && !GENERATED_NAME.test(name);
  }

  /** Keeps a snapshot that the operator has renamed or protected, and any other volume with its name. Never rejects. */
  private async cleanUp({ id, name }: VolumeRecord, { isCancelled = false, isKept = false } = {}): Promise<void> {
    const { cluster } = this;
    await retryCleanup(cluster, REMOVAL, async () => {
      await cluster.barrier();
      const record = cluster.registry.byId(id);
      if (record === null) return;
      if (isKept || record.name !== name || record.protected) {
        // With the label, the next start would remove it.
        await labelVolume(cluster, `id:${id}`, { [EXPORT_LABEL]: null });
        return;
      }
      await removeRecord(cluster, record).catch(async (error: unknown) => {
        // The client may be suspended, or blocked on its destination.
        if (isCancelled) await disconnectClients(cluster, record, null);
        throw error;
      });
    }).catch(() => undefined); // The attempts continue in the background.
    this.active.delete(name);
  }
}

/** A client that reports its progress must also report the completion. For any other, the export ends by closing. */
function startExport(
  name: string,
  connection: AbortSignal,
  cleanUp: (isCancelled: boolean) => Promise<void>,
): Job<void> {
  return startJob('export', name, async (job) => {
    await new Promise<void>((resolve) => {
      for (const signal of [job.signal, connection]) onAbort(signal, resolve);
    });
    const isCancelled = job.signal.reason?.code === 'cancelled';
    await cleanUp(isCancelled);
    if (isCancelled || job.progress !== null) job.signal.throwIfAborted();
  });
}
