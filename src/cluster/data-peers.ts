/** The links to the data processes of the other nodes in the registry. They connect on demand. */
import { ArchipelagoError } from '../base/index.ts';
import type { Link, NetHost } from '../net/index.ts';
import type { NodeRecord } from '../registry/index.ts';

export class Peers {
  private readonly self: string;
  private readonly net: NetHost;
  private readonly onLink: (link: Link) => void;
  private readonly nodes = new Map<string, NodeRecord>();
  private readonly watched = new Set<string>();

  /** `onLink` is called once for each link. */
  constructor(self: string, net: NetHost, onLink: (link: Link) => void) {
    this.self = self;
    this.net = net;
    this.onLink = onLink;
  }

  replaceAll(nodes: readonly NodeRecord[]): void {
    this.nodes.clear();
    for (const node of nodes) this.nodes.set(node.name, node);
    this.apply();
  }

  update(node: NodeRecord): void {
    const known = this.nodes.get(node.name);
    this.nodes.set(node.name, node);
    // Most updates only change the liveness epoch.
    if (known?.peerId !== node.peerId || known.dataAddresses.join() !== node.dataAddresses.join()) this.apply();
  }

  /** Closes the connections of a node that was removed from the cluster. */
  remove(name: string): void {
    this.nodes.delete(name);
    this.apply();
  }

  hasLease(name: string): boolean {
    return this.nodes.get(name)?.alive === true;
  }

  record(name: string): NodeRecord {
    const node = this.nodes.get(name);
    if (!node)
      throw new ArchipelagoError('not-found', `there is no node '${name}'`, {
        hint: 'list them with `archipelago cluster status`',
      });
    return node;
  }

  /** Returns null for this node and for an unknown one. */
  link(name: string): Link | null {
    const node = this.nodes.get(name);
    return node && name !== this.self ? this.net.link(node.peerId, 'bulk') : null;
  }

  /** Returns the links that are standing or in use, whether or not they are connected. */
  active(): Link[] {
    return this.links().filter(({ dormant }) => !dormant);
  }

  /** Returns the connected links, followed by the dormant ones to nodes that have a lease. */
  reachable(): Link[] {
    const links = this.links();
    const isWorthDialling = ({ name, dormant }: Link) => dormant && this.nodes.get(name)?.alive;
    return [...links.filter(({ connected }) => connected), ...links.filter(isWorthDialling)];
  }

  /** Returns the number of lost connections, for each node that has any. */
  losses(): [string, number][] {
    return this.links().flatMap(({ name, losses }) => (losses > 0 ? [[name, losses]] : []));
  }

  private links(): Link[] {
    return [...this.nodes.keys()].flatMap((name) => this.link(name) ?? []);
  }

  private apply(): void {
    const others = [...this.nodes.values()].filter(({ name }) => name !== this.self);
    const policy = 'on-demand';
    this.net.setPeers(
      others.map(({ peerId, name, dataAddresses }) => ({ peerId, name, addresses: [...dataAddresses], policy })),
    );
    const current = new Set(others.map(({ peerId }) => peerId));
    for (const peerId of this.watched) {
      if (current.has(peerId)) continue;
      this.watched.delete(peerId);
      this.net.release(peerId);
    }
    for (const peerId of current) {
      if (this.watched.has(peerId)) continue;
      this.watched.add(peerId);
      this.onLink(this.net.link(peerId, 'bulk'));
    }
  }
}
