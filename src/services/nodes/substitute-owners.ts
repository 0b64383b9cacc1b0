/** Finds other owners for the volumes that the clients of a drained node open, or whose owner has failed. */
import type { VolumeId } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { VolumeChange } from '../volumes/volume-change.ts';
import type { Draining } from './draining.ts';

export class SubstituteOwners {
  private readonly cluster: ClusterAccess;
  private readonly draining: Pick<Draining, 'findTargets'>;
  /** All volumes of a failed owner share one search. */
  private search: ReturnType<Draining['findTargets']> | null = null;

  constructor(cluster: ClusterAccess, draining: Pick<Draining, 'findTargets'>) {
    this.cluster = cluster;
    this.draining = draining;
  }

  /** Asks a node that is not drained to acquire the volume. Does nothing if none can. */
  async place(id: VolumeId): Promise<void> {
    const { cluster } = this;
    const record = cluster.registry.byId(id);
    // Only an importer or a lock holder may acquire its volume.
    if (record?.owner !== null || record.importer !== null || record.hold?.mode === 'locked') return;
    const change = new VolumeChange(cluster, record);
    this.search ??= this.draining
      .findTargets((name) => cluster.registry.node(name)?.alive === true)
      .finally(() => {
        this.search = null;
      });
    const { targets } = await this.search;
    if (targets.length === 0) return;
    await change.send('own', {}, targets[id % targets.length]);
  }
}
