/**
 * Temporary snapshots for exports. Each is removed when its job is cancelled, that is, when the client's connection
 * closes. A label identifies those that a crashed node leaves behind, and its next start removes them.
 */
import type { VolumeView } from '../../../api/admin.ts';
import type { Input, Stream } from '../../../api/handlers.ts';
import { onAbort, startJob } from '../../../api/job.ts';
import { retryUntil } from '../../../base/index.ts';
import type { VolumeRecord } from '../../../registry/index.ts';
import type { ClusterAccess } from './cluster-access.ts';
import { labelVolume, removeUnowned, takeSnapshot } from './volumes.ts';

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
    this.active.add(name);
    const snapshot = await takeSnapshot(this.cluster, volume, name).catch((error: unknown) => {
      this.active.delete(name);
      throw error;
    });
    const job = startJob('export', volume, async ({ signal }) => {
      await new Promise<void>((resolve) => onAbort(signal, resolve));
      await this.remove(snapshot);
    });
    try {
      const value = await labelVolume(this.cluster, name, { [LABEL]: this.cluster.node });
      connection.throwIfAborted();
      return { value, job };
    } catch (error) {
      job.cancel();
      throw error;
    }
  }

  /** Removes the snapshots that exports left behind before this start of the node. Needs a quorum. */
  async removeLeftovers(): Promise<void> {
    const { registry, node } = this.cluster;
    const leftovers = [...registry.volumes()].filter(
      ({ kind, name, labels }) => kind === 'snapshot' && labels[LABEL] === node && !this.active.has(name),
    );
    for (const snapshot of leftovers) await this.remove(snapshot);
  }

  /** Keeps a snapshot that the operator has renamed, and any other volume that has its name now. Never rejects. */
  private async remove({ id, name }: VolumeRecord): Promise<void> {
    const { cluster } = this;
    await retryUntil({ clock: cluster.clock, ...REMOVAL }, async () => {
      await cluster.barrier();
      const record = cluster.registry.byId(id);
      if (record?.name === name) await removeUnowned(cluster, record);
    }).catch(() => undefined); // The label makes the next start remove it.
    this.active.delete(name);
  }
}
