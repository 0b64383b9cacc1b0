/**
 * Only an owner finishes a shrink. The leader therefore gives one to each volume that was released or lost before that,
 * because no client may ever attach to it.
 */
import { forEachBounded, type Log, pause, supports, type VolumeId } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { VolumeChange } from './volume-change.ts';

const SWEEP_MS = 2000;
const PARALLEL = 4;

export class ShrinkSweeper {
  private readonly cluster: ClusterAccess;
  private readonly isLeader: () => boolean;
  private readonly log: Log;
  private readonly stopped = new AbortController();
  /** The shrinking volumes that had no client when they last had an owner. An expiry erases that from the registry. */
  private readonly unused = new Set<VolumeId>();

  constructor(cluster: ClusterAccess, isLeader: () => boolean, log: Log) {
    this.cluster = cluster;
    this.isLeader = isLeader;
    this.log = log;
  }

  start(): void {
    this.cluster.registry.onChange((change) => {
      if (change.kind === 'volume') this.observe(change.volume);
      else if (change.kind === 'removed') this.unused.delete(change.volume.id);
      else if (change.kind === 'reset') this.unused.clear();
    });
    void this.run();
  }

  stop(): void {
    this.stopped.abort();
  }

  private observe({ id, owner, zeroFromBytes }: VolumeRecord): void {
    const { registry } = this.cluster;
    if (zeroFromBytes === null || !supports(registry.level, 'clientNodes')) this.unused.delete(id);
    else if (owner === null) return;
    else if (registry.clientNodesOf(id).length > 0) this.unused.delete(id);
    else this.unused.add(id);
  }

  private async run(): Promise<void> {
    const { clock, registry } = this.cluster;
    const { signal } = this.stopped;
    for (; !signal.aborted; await pause(clock, SWEEP_MS, signal)) {
      const ids = registry.indexes.byTrait.ids('shrinking');
      // A change of the client nodes raises no event.
      for (const record of registry.byIds(ids)) this.observe(record);
      await forEachBounded(ids, PARALLEL, (id) =>
        this.assignOwner(id).catch((error: unknown) =>
          this.log.info({ volume: id, error: String(error) }, 'cannot open a shrunk volume yet; retrying'),
        ),
      );
    }
  }

  private async assignOwner(id: VolumeId): Promise<void> {
    const { cluster } = this;
    const record = cluster.registry.byId(id);
    if (this.stopped.signal.aborted || !this.isLeader() || record?.owner !== null || this.mayBeServed(record)) return;
    const { importer, hold } = record;
    // Only an importer or a lock holder may acquire its volume.
    const node = importer ?? (hold?.mode === 'locked' ? hold.holders[0]!.node : cluster.node);
    if (cluster.registry.node(node)?.alive) await new VolumeChange(cluster, record).send('own', {}, node);
  }

  /** A takeover would stop the guest of an isolated owner (ADR 32). */
  private mayBeServed({ id, expiredOwners = [] }: VolumeRecord): boolean {
    const { registry, stranded } = this.cluster;
    if (this.unused.has(id)) return false;
    return expiredOwners.some((node) => registry.node(node)?.alive === false && stranded.mayBeAt(node, id));
  }
}
