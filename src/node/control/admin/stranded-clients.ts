/**
 * Finds the nodes that may have clients of a volume, for the case that they do not respond. From level 5 on the
 * registry records them. Below it, each node derives them in memory from the expiries and disconnects that it applies.
 */
import type { VolumeId } from '../../../base/index.ts';
import { CLIENT_NODES_LEVEL, type Registry, type RegistryChange, type VolumeRecord } from '../../../registry/index.ts';

export class StrandedClients {
  private readonly registry: Registry;
  /** By expired node, the volumes that it owned or had open. */
  private readonly lost = new Map<string, Set<VolumeId>>();

  constructor(registry: Registry) {
    this.registry = registry;
    this.addExpiredNodes();
    registry.onChange((change) => this.registryChanged(change));
  }

  mayBeAt(node: string, id: VolumeId): boolean {
    return this.registry.clientNodesOf(id).includes(node) || this.lost.get(node)?.has(id) === true;
  }

  private registryChanged(change: RegistryChange): void {
    if (change.kind === 'reset') this.addExpiredNodes();
    else if (change.kind === 'nodeRemoved') this.lost.delete(change.name);
    else if (change.kind === 'node' && change.node.alive) this.lost.delete(change.node.name);
    else if (change.kind === 'node') this.addExpiredNode(change.node.name);
    else if (change.kind === 'volume' && change.previous !== null) this.volumeChanged(change.previous, change.volume);
  }

  private volumeChanged(previous: VolumeRecord, { id, disconnected, trashed }: VolumeRecord): void {
    if (previous.owner !== null) this.add(previous.owner.node, [id]);
    // The trash disconnects clients too, but without an operator who has stopped the guest.
    if (disconnected?.client === null && disconnected.count !== previous.disconnected?.count && !trashed)
      for (const ids of this.lost.values()) ids.delete(id);
  }

  private addExpiredNodes(): void {
    for (const { name } of this.registry.nodes()) this.addExpiredNode(name);
  }

  private addExpiredNode(node: string): void {
    const { byExpiredOwner, byStickyHolder } = this.registry.indexes;
    this.add(node, [...byExpiredOwner.ids(node), ...byStickyHolder.ids(node)]);
  }

  private add(node: string, ids: readonly VolumeId[]): void {
    if (this.registry.level >= CLIENT_NODES_LEVEL || this.registry.node(node)?.alive !== false) return;
    const lost = this.lost.get(node) ?? new Set();
    for (const id of ids) lost.add(id);
    this.lost.set(node, lost);
  }
}
