/** Removes, on the leader, the backup snapshots whose volume or session no longer exists. */

import { BACKUP_SESSION_LABEL, SerialQueue, type VolumeId } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { LeaderWorker, Tenure } from '../../cluster/leader-workers.ts';
import { visitInSlices } from '../../cluster/slices.ts';
import {
  incarnationOf,
  isBackupBase,
  isBackupSnapshot,
  type Registry,
  type RegistryChange,
  type VolumeRecord,
} from '../../registry/index.ts';
import { outlastsSession } from '../volumes/keeping.ts';
import { removeRecord } from '../volumes/removing.ts';

/** Longer than the timeout of the proposal that labels a new snapshot. */
const SWEEP_MS = 15_000;

export class BackupSweeper implements LeaderWorker {
  readonly name = 'backup-sweeper';
  /** The registry may lack the protection of a snapshot, or the label that has made it a base. */
  readonly duringRecovery = 'pauses';
  private readonly cluster: ClusterAccess;
  private readonly removals = new SerialQueue();
  private tenure: Tenure | null = null;

  constructor({ cluster }: { readonly cluster: ClusterAccess }) {
    this.cluster = cluster;
  }

  /** Two consecutive sweeps must find a snapshot unused, because a new one has no session label yet. */
  lead(tenure: Tenure): Promise<void> {
    this.tenure = tenure;
    const { registry } = this.cluster;
    let previous = new Set<VolumeId>();
    return tenure.repeat(SWEEP_MS, async () => {
      const unused = new Set<VolumeId>();
      await visitInSlices(registry.indexes.byTrait.ids('backup'), (id) => {
        const record = registry.byId(id);
        if (record !== null && isUnused(registry, record)) unused.add(id);
      });
      for (const id of unused) if (previous.has(id)) await this.remove(id, tenure);
      previous = unused;
    });
  }

  /** A base would keep the space of its removed volume allocated until the second sweep. */
  registryChanged(change: RegistryChange): void {
    const { tenure } = this;
    if (!tenure?.isActive || !('volume' in change) || change.volume.kind !== 'volume') return;
    const { registry } = this.cluster;
    const { id } = change.volume;
    if (registry.byId(id) !== null) return;
    const bases = registry.byIds(registry.indexes.byOrigin.ids(id)).filter(isBackupBase);
    for (const base of bases) void this.remove(base.id, tenure);
  }

  private remove(id: VolumeId, tenure: Tenure): Promise<void> {
    return this.removals.run(async () => {
      if (!tenure.isActive) return;
      await removeIfUnused(this.cluster, id).catch((error: unknown) => {
        tenure.failed(error);
        this.cluster.log.warn({ error: String(error), snapshot: id }, 'cannot remove an unused backup snapshot yet');
      });
      tenure.progressed();
    });
  }
}

/** The removal bypasses the trash. */
export async function removeIfUnused(cluster: ClusterAccess, id: VolumeId): Promise<void> {
  await cluster.barrier();
  const record = cluster.registry.byId(id);
  if (record !== null && isUnused(cluster.registry, record)) await removeRecord(cluster, record);
}

function isUnused(registry: Registry, record: VolumeRecord): boolean {
  if (!isBackupSnapshot(record) || outlastsSession(registry, record)) return false;
  // A recovery may have lost its protection, and `gc adopt` has yet to protect it.
  if (registry.awaitsAdoption && incarnationOf(record.id) < registry.incarnation) return false;
  const [name = '', livenessEpoch] = record.labels[BACKUP_SESSION_LABEL]?.split('/') ?? [];
  const node = registry.node(name);
  return !node?.alive || String(node.livenessEpoch) !== livenessEpoch;
}
