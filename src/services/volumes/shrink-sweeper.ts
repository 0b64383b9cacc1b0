/**
 * Only an owner finishes a shrink. The leader therefore gives one to each volume that was released or lost before that,
 * because no client may ever attach to it.
 */

import { forEachBounded, pause, type VolumeId } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { LeaderWorker, Tenure } from '../../cluster/leader-workers.ts';
import type { RegistryChange, VolumeRecord } from '../../registry/index.ts';
import { VolumeChange } from './volume-change.ts';

const SWEEP_MS = 2000;
const PARALLEL = 4;

export class ShrinkSweeper implements LeaderWorker {
  readonly name = 'shrink-sweeper';
  /** A recovery discards the unfinished shrinks, so each one is newer than the recovery. */
  readonly duringRecovery = 'continues';
  private readonly cluster: ClusterAccess;
  /** The shrinking volumes that had no client when they last had an owner. An expiry erases that from the registry. */
  private readonly unused = new Set<VolumeId>();

  constructor({ cluster }: { readonly cluster: ClusterAccess }) {
    this.cluster = cluster;
  }

  lead(tenure: Tenure): Promise<void> {
    const { registry, log } = this.cluster;
    return tenure.repeat(SWEEP_MS, () =>
      forEachBounded(registry.indexes.byTrait.ids('shrinking'), PARALLEL, async (id) => {
        if (!tenure.isActive) return;
        await this.assignOwner(id).catch((error: unknown) => {
          tenure.failed(error);
          log.info({ volume: id, error: String(error) }, 'cannot open a shrunk volume yet; retrying');
        });
        tenure.progressed();
      }),
    );
  }

  registryChanged(change: RegistryChange): void {
    if (change.kind === 'volume') this.observe(change.volume);
    else if (change.kind === 'removed') this.unused.delete(change.volume.id);
    else if (change.kind === 'reset') this.unused.clear();
  }

  /** A change of the client nodes raises no event, and the owner that is lost may be the leader. */
  async watch(signal: AbortSignal): Promise<void> {
    const { clock, registry } = this.cluster;
    for (; !signal.aborted; await pause(clock, SWEEP_MS, signal))
      for (const record of registry.byIds(registry.indexes.byTrait.ids('shrinking'))) this.observe(record);
  }

  private observe({ id, owner, zeroFromBytes }: VolumeRecord): void {
    const { registry } = this.cluster;
    if (zeroFromBytes === null) this.unused.delete(id);
    else if (owner === null) return;
    else if (registry.clientNodesOf(id).length > 0) this.unused.delete(id);
    else this.unused.add(id);
  }

  private async assignOwner(id: VolumeId): Promise<void> {
    const { cluster } = this;
    const record = cluster.registry.byId(id);
    if (record?.owner !== null || this.mayBeServed(record)) return;
    const { importer, hold } = record;
    // Only an importer or a lock holder may acquire its volume.
    const node = importer ?? (hold?.mode === 'locked' ? hold.holders[0]!.node : cluster.node);
    if (cluster.registry.node(node)?.alive) await new VolumeChange(cluster, record).send('own', {}, node);
  }

  /** A takeover would stop the guest of an isolated owner (ADR 32). */
  private mayBeServed({ id, expiredOwners = [] }: VolumeRecord): boolean {
    const { registry } = this.cluster;
    if (this.unused.has(id)) return false;
    return expiredOwners.some(
      (node) => registry.node(node)?.alive === false && registry.clientNodesOf(id).includes(node),
    );
  }
}
