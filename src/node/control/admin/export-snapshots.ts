/**
 * Temporary snapshots for exports. Each is removed when the client's connection closes, or its job is
 * cancelled. A label identifies those that a crashed node leaves behind, and its next start removes them.
 */

import type { VolumeView } from '../../../api/admin.ts';
import type { Input, Stream } from '../../../api/handlers.ts';
import { type Job, onAbort, startJob } from '../../../api/job.ts';
import { ArchipelagoError, retryUntil } from '../../../base/index.ts';
import type { VolumeRecord } from '../../../registry/index.ts';
import { disconnectClients } from './clients.ts';
import type { ClusterAccess } from './cluster-access.ts';
import { removeRecord } from './removing.ts';
import { viewVolume } from './volume-lists.ts';
import { labelVolume, takeSnapshot } from './volumes.ts';

const LABEL = 'archipelago/export';
/** A removal fails while the reader is attached or there is no quorum. After the timeout, the next start retries it. */
const REMOVAL = { timeoutMs: 10 * 60_000, intervalMs: 200, retryOn: () => true };

export class ExportSnapshots {
  private readonly cluster: ClusterAccess;
  /** The names of the snapshots that this process has taken and not yet removed. */
  private readonly active = new Set<string>();

  constructor(cluster: ClusterAccess) {
    this.cluster = cluster;
  }

  async begin({ volume, name }: Input<'beginExport'>['body'], connection: AbortSignal): Promise<Stream<VolumeView>> {
    if (name === undefined) return this.beginOfSnapshot(volume, connection);
    this.active.add(name);
    const snapshot = await takeSnapshot(this.cluster, volume, name).catch((error: unknown) => {
      this.active.delete(name);
      throw error;
    });
    const job = startExport(volume, connection, (isCancelled) => this.remove(snapshot, isCancelled));
    try {
      const value = await labelVolume(this.cluster, name, { [LABEL]: this.cluster.node });
      connection.throwIfAborted();
      return { value, job };
    } catch (error) {
      job.cancel();
      throw error;
    }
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
      .byIds(registry.indexes.byLabel(LABEL).ids(node))
      .filter(({ kind, name }) => kind === 'snapshot' && !this.active.has(name));
    for (const snapshot of leftovers) await this.remove(snapshot);
  }

  /** Keeps a snapshot that the operator has renamed or protected, and any other volume with its name. Never rejects. */
  private async remove({ id, name }: VolumeRecord, isCancelled = false): Promise<void> {
    const { cluster } = this;
    await retryUntil({ clock: cluster.clock, ...REMOVAL }, async () => {
      await cluster.barrier();
      const record = cluster.registry.byId(id);
      if (record?.name !== name || record.protected) return;
      await removeRecord(cluster, record).catch(async (error: unknown) => {
        // The client may be suspended, or blocked on its destination.
        if (isCancelled) await disconnectClients(cluster, record, null);
        throw error;
      });
    }).catch(() => undefined); // The label makes the next start remove it.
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
