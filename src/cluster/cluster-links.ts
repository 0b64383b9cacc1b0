/** The links between control processes, which carry Raft messages and RPC calls. */
import { ArchipelagoError, type Clock, EMPTY, type Log } from '../base/index.ts';
import type { NodeConfig } from '../daemon/config.ts';
import {
  type Handler,
  type HostAgreement,
  type Link,
  type LinkState,
  NetHost,
  type NonMemberService,
  type PeerIdentity,
  type Responder,
} from '../net/index.ts';
import type { RaftTransport } from '../raft/index.ts';
import type { NodeRecord } from '../registry/index.ts';
import { type Handlers, LinkCalls, type ParametersOf, type ResultOf } from '../rpc/index.ts';
import { planLinks, type Topology } from './link-plan.ts';
import { NODE_CODEC } from './node-codec.ts';
import { NODE_METHODS, type NodeMethods } from './protocol.ts';

/** The frame type of Raft messages. */
const RAFT = 1;
/** How long a dial may delay a call to a node that has lost its lease, and so is probably dead. */
const EXPIRED_DIAL_MS = 1000;
/** How long a dial may delay any call. It covers an attempt at each of several addresses. */
const MAX_DIAL_MS = 10_000;

/** A member's identity and addresses, from the registry or, before it has a record, from the configuration. */
export type Member = Pick<NodeRecord, 'name' | 'peerId' | 'controlAddresses'>;

export interface ClusterLinksOptions {
  readonly config: NodeConfig;
  readonly identity: PeerIdentity;
  readonly clock: Clock;
  readonly log: Log;
  readonly raftFrame: (from: string, frame: Uint8Array) => void;
  readonly handlers: Handlers<NodeMethods>;
  readonly nonMembers: NonMemberService;
  readonly agreement: HostAgreement;
  /** Read by `setMembers` and `replan`. */
  readonly topology: () => Topology;
  /** Returns true if the registry shows the node without a lease. */
  readonly isExpired: (name: string) => boolean;
}

export class ClusterLinks implements Handler, RaftTransport {
  private readonly options: ClusterLinksOptions;
  private readonly net: NetHost;
  private readonly calls: LinkCalls<NodeMethods>;
  private readonly links = new Map<string, Link>();
  private readonly namesByPeer = new Map<string, string>();
  private members = new Map<string, Member>();
  private sortedNames: readonly string[] = [];
  private hubNames: readonly string[] = [];
  /** The links with Raft messages since the last `flush`. */
  private readonly unflushed = new Set<Link>();

  private constructor(options: ClusterLinksOptions, net: NetHost) {
    this.options = options;
    this.net = net;
    this.calls = new LinkCalls(NODE_CODEC, NODE_METHODS, options.handlers, options.clock);
  }

  static async start(options: ClusterLinksOptions): Promise<ClusterLinks> {
    const { config, identity, nonMembers: guests, agreement, clock, log } = options;
    const net = await NetHost.start({
      identity,
      listen: [config.listen],
      clusterId: config.clusterId,
      purpose: 'control',
      traffic: ['control'],
      nonMembers: guests,
      agreement,
      clock,
      log,
    });
    const links = new ClusterLinks(options, net);
    net.handle('control', links);
    return links;
  }

  get addresses(): string[] {
    return this.net.addresses;
  }

  /** Replaces the set of peers that are accepted and dialled. */
  setMembers(members: readonly Member[]): void {
    this.members = new Map(members.map((member) => [member.name, member]));
    this.sortedNames = [...this.members.keys()].sort();
    const previous = [...this.namesByPeer.keys()];
    this.namesByPeer.clear();
    this.links.clear();
    for (const { name, peerId } of members) {
      if (name === this.options.config.name) continue;
      this.namesByPeer.set(peerId, name);
      this.links.set(name, this.net.link(peerId, 'control'));
    }
    this.replan();
    for (const peerId of previous) this.net.release(peerId);
  }

  /** Chooses the standing links again. Must be called when the leader changes. */
  replan(): void {
    const { config, topology } = this.options;
    const choose = planLinks(config.name, [...this.members.keys()], topology());
    const peers = [...this.members.values()]
      .filter(({ name }) => name !== config.name)
      .map(({ name, peerId, controlAddresses }) => ({
        name,
        peerId,
        addresses: [...controlAddresses],
        ...choose(name),
      }));
    this.hubNames = peers.filter(({ policy }) => policy === 'mutual' || policy === 'dial').map(({ name }) => name);
    this.net.setPeers(peers);
  }

  get ownPeerId(): string {
    return this.net.peerId;
  }

  /** Returns the sorted names of all members, including this node. */
  memberNames(): string[] {
    return [...this.sortedNames];
  }

  /** Throws `not-found`. */
  member(name: string): Member {
    const member = this.members.get(name);
    if (!member) throw unknownNode(name);
    return member;
  }

  /** Sends one request outside the links, which works even if the peer no longer accepts this node as a member. */
  requestOnce(request: Parameters<NetHost['requestOnce']>[0]): Promise<Uint8Array> {
    return this.net.requestOnce(request);
  }

  /** False proves nothing about a member whose link is dormant. Links with a voter at one end never are. */
  isConnected(name: string): boolean {
    return this.links.get(name)?.connected ?? false;
  }

  /** Returns true if the link is closed only because it is not in use. */
  isDormant(name: string): boolean {
    return this.links.get(name)?.dormant ?? false;
  }

  /** Returns the connected voters and the leader, without this node. */
  connectedHubs(): string[] {
    return this.hubNames.filter((name) => this.isConnected(name)).sort();
  }

  /** Resolves to true if another member is connected, or can be dialled within the timeout. */
  async reaches(name: string, timeoutMs: number): Promise<boolean> {
    const link = this.links.get(name);
    // The reason is in the log of the link.
    if (link) await this.connect(link, timeoutMs).catch(() => undefined);
    return this.isConnected(name);
  }

  /** Returns the members whose links are standing or in use, and have no connection. */
  disconnected(): string[] {
    return [...this.links].flatMap(([name, { connected, dormant }]) => (connected || dormant ? [] : name));
  }

  /** Returns the number of lost connections, for each member that has any. */
  losses(): [string, number][] {
    return [...this.links].flatMap(([name, { losses }]) => (losses > 0 ? [[name, losses]] : []));
  }

  /** Returns the states of the links that are not dormant. */
  states(): LinkState[] {
    return [...this.links.values()].filter(({ dormant }) => !dormant).map(({ state }) => state);
  }

  /** Sends a Raft message, best effort. Without a connection, it drops the message and starts a dial. */
  send(to: string, frame: Uint8Array): void {
    const link = this.links.get(to);
    if (link?.send(RAFT, EMPTY, frame)) this.unflushed.add(link);
  }

  /** Called by Raft, so that its messages leave before it writes to disk. */
  flush(): void {
    for (const link of this.unflushed) link.flush();
    this.unflushed.clear();
  }

  /**
   * Calls a node, which may be this one, and dials it if needed. `unavailable` means that nothing was done, `timeout`
   * an unknown outcome.
   */
  async call<Name extends keyof NodeMethods>(
    node: string,
    method: Name,
    parameters: ParametersOf<NodeMethods, Name>,
    timeoutMs?: number,
    signal?: AbortSignal,
  ): Promise<ResultOf<NodeMethods, Name>> {
    if (node === this.options.config.name) return this.calls.local(method, parameters, timeoutMs, signal);
    const link = this.links.get(node);
    if (!link) throw unknownNode(node);
    if (link.connected) return this.calls.over(link)(method, parameters, timeoutMs, signal);
    signal?.throwIfAborted();
    const { clock } = this.options;
    const limitMs = timeoutMs ?? NODE_METHODS[method].timeoutMs;
    const startedMs = clock.nowMs();
    await this.connect(link, limitMs);
    const leftMs = Math.max(1, Math.round(limitMs - (clock.nowMs() - startedMs)));
    return this.calls.over(link)(method, parameters, leftMs, signal);
  }

  private async connect(link: Link, timeoutMs: number): Promise<void> {
    const limitMs = this.options.isExpired(link.name) ? EXPIRED_DIAL_MS : MAX_DIAL_MS;
    try {
      await link.reach(Math.min(timeoutMs, limitMs));
    } catch (cause) {
      const hint = 'see `archipelago cluster status`';
      throw new ArchipelagoError('unavailable', `node ${link.name} cannot be reached`, { cause, hint });
    }
  }

  message(link: Link, type: number, _metadata: Uint8Array, payload: Uint8Array): void {
    const from = this.namesByPeer.get(link.peerId);
    if (type === RAFT && from !== undefined) this.options.raftFrame(from, payload);
  }

  request(_link: Link, type: number, _metadata: Uint8Array, payload: Uint8Array, responder: Responder): void {
    if (type !== NODE_CODEC.frameType)
      throw new ArchipelagoError('unsupported-version', `this node does not support request type ${type}`, {
        hint: 'run the same version on all nodes',
      });
    this.calls.serve(payload, responder);
  }

  stop(): Promise<void> {
    return this.net.stop();
  }
}

function unknownNode(name: string): ArchipelagoError {
  return new ArchipelagoError('not-found', `there is no node '${name}'`, {
    hint: 'list them with `archipelago cluster status`',
  });
}
