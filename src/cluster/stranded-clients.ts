/**
 * Finds the nodes that may have clients of a volume, for the case that they do not respond. From level 5 on the
 * registry records them. Below it, each node derives them in memory from the expiries and disconnects that it applies,
 * and from the leader's reports.
 */
import { supports, type VolumeId } from '../base/index.ts';
import type { Registry, RegistryChange, VolumeRecord } from '../registry/index.ts';
import type { Fanout } from './fanout/fanout.ts';

export class StrandedClients {
  private readonly registry: Registry;
  private readonly fanout: Fanout | undefined;
  /** By expired node, the volumes that it owned or had open. */
  private readonly lost = new Map<string, Set<VolumeId>>();
  /** By expired node, the volumes that were created or disconnected since. */
  private readonly cleared = new Map<string, Set<VolumeId>>();

  constructor(registry: Registry, fanout?: Fanout) {
    this.registry = registry;
    this.fanout = fanout;
    this.addExpiredNodes();
    registry.onChange((change) => this.registryChanged(change));
  }

  /** Below level 5, this omits the clients of a node that only forwarded their I/O. */
  mayBeAt(node: string, id: VolumeId): boolean {
    return this.registry.clientNodesOf(id).includes(node) || this.lost.get(node)?.has(id) === true;
  }

  /** Returns one of these expired nodes that may have a client. Below level 5, a node without a report counts. */
  async findAmong(nodes: readonly string[], id: VolumeId): Promise<string | undefined> {
    const recorded = nodes.find((node) => this.mayBeAt(node, id));
    const unknown = nodes.filter((node) => !this.cleared.get(node)?.has(id));
    if (recorded !== undefined || unknown.length === 0 || supports(this.registry.level, 'clientNodes')) return recorded;
    const reported = await this.fanout?.lastReportedClients([id]);
    return unknown.find((node) => this.registry.node(node) !== null && reported?.get(node)?.length !== 0);
  }

  private registryChanged(change: RegistryChange): void {
    if (change.kind === 'reset') this.addExpiredNodes();
    else if (change.kind === 'nodeRemoved') this.forget(change.name);
    else if (change.kind === 'node' && change.node.alive) this.forget(change.node.name);
    else if (change.kind === 'node') this.addExpiredNode(change.node.name);
    else if (change.kind === 'volume' && change.previous !== null) this.volumeChanged(change.previous, change.volume);
    else if (change.kind === 'volume' && change.volume.kind === 'volume') this.clear(change.volume.id);
  }

  private volumeChanged(previous: VolumeRecord, { id, disconnected, trashed }: VolumeRecord): void {
    if (previous.owner !== null) this.add(previous.owner.node, [id]);
    // The trash disconnects clients too, but without an operator who has stopped the guest.
    if (disconnected?.client === null && disconnected.count !== previous.disconnected?.count && !trashed)
      this.clear(id);
  }

  private forget(node: string): void {
    this.lost.delete(node);
    this.cleared.delete(node);
  }

  private clear(id: VolumeId): void {
    for (const [node, ids] of this.lost) {
      ids.delete(id);
      this.cleared.set(node, (this.cleared.get(node) ?? new Set<VolumeId>()).add(id));
    }
  }

  private addExpiredNodes(): void {
    // A node may have returned and expired again in the part of the log that a snapshot has replaced.
    this.cleared.clear();
    for (const { name } of this.registry.nodes()) this.addExpiredNode(name);
  }

  private addExpiredNode(node: string): void {
    const { byExpiredOwner, byStickyHolder } = this.registry.indexes;
    this.add(node, [...byExpiredOwner.ids(node), ...byStickyHolder.ids(node)]);
  }

  private add(node: string, ids: readonly VolumeId[]): void {
    if (supports(this.registry.level, 'clientNodes') || this.registry.node(node)?.alive !== false) return;
    const lost = this.lost.get(node) ?? new Set();
    for (const id of ids) lost.add(id);
    this.lost.set(node, lost);
  }
}
