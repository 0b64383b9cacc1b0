/** The links between control processes, which carry Raft messages and RPC calls. */
import { ArchipelagoError, type Clock, EMPTY, type Log } from '../../base/index.ts';
import {
  type Handler,
  type HostAgreement,
  type Identity,
  type Link,
  type LinkState,
  NetHost,
  type NonMemberService,
  type Responder,
} from '../../net/index.ts';
import type { RaftTransport } from '../../raft/index.ts';
import type { NodeRecord } from '../../registry/index.ts';
import { type Handlers, LinkCalls, type LinkCodec, type ParametersOf, type ResultOf } from '../../rpc/index.ts';
import type { NodeConfig } from '../config.ts';
import { NODE_METHODS, type NodeMethods } from '../protocol.ts';

/** The frame type of Raft messages. */
const RAFT = 1;
export const NODE_CODEC: LinkCodec = {
  frameType: 2,
  replyBytes: [16 << 20],
  tooLong: () => new ArchipelagoError('internal', 'the response exceeds 16 MiB'),
  encode: (method, parameters) => ({ method, parameters }),
  decode: (call) => call,
};

/** A member's identity and addresses, from the registry or, before it has a record, from the configuration. */
export type Member = Pick<NodeRecord, 'name' | 'peerId' | 'controlAddresses'>;

export interface ClusterLinksOptions {
  readonly config: NodeConfig;
  readonly identity: Identity;
  readonly clock: Clock;
  readonly log: Log;
  readonly raftFrame: (from: string, frame: Uint8Array) => void;
  readonly handlers: Handlers<NodeMethods>;
  readonly nonMembers: NonMemberService;
  readonly agreement: HostAgreement;
}

export class ClusterLinks implements Handler, RaftTransport {
  private readonly options: ClusterLinksOptions;
  private readonly net: NetHost;
  private readonly calls: LinkCalls<NodeMethods>;
  private readonly links = new Map<string, Link>();
  private readonly namesByPeer = new Map<string, string>();
  private members: readonly Member[] = [];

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
    this.members = members;
    this.namesByPeer.clear();
    this.links.clear();
    for (const { name, peerId } of members) {
      if (name === this.options.config.name) continue;
      this.namesByPeer.set(peerId, name);
      this.links.set(name, this.net.link(peerId, 'control'));
    }
    this.net.setPeers(
      members.map(({ name, peerId, controlAddresses }) => ({ name, peerId, addresses: [...controlAddresses] })),
    );
  }

  get ownPeerId(): string {
    return this.net.peerId;
  }

  /** Returns the sorted names of all members, including this node. */
  memberNames(): string[] {
    return this.members.map(({ name }) => name).sort();
  }

  /** Throws `not-found`. */
  member(name: string): Member {
    const member = this.members.find((each) => each.name === name);
    if (!member) throw unknownNode(name);
    return member;
  }

  /** Sends one request outside the links, which works even if the peer no longer accepts this node as a member. */
  requestOnce(request: Parameters<NetHost['requestOnce']>[0]): Promise<Uint8Array> {
    return this.net.requestOnce(request);
  }

  isConnected(name: string): boolean {
    return this.links.get(name)?.connected ?? false;
  }

  /** Returns the states of the links to all other members. */
  states(): LinkState[] {
    return Array.from(this.links.values(), ({ state }) => state);
  }

  /** Sends a Raft message, best effort. */
  send(to: string, frame: Uint8Array): void {
    this.links.get(to)?.send(RAFT, EMPTY, frame);
  }

  /** Called by Raft, so that its messages leave before it writes to disk. */
  flush(): void {
    for (const link of this.links.values()) link.flush();
  }

  /** Calls a node, which may be this one. `unavailable` means that nothing was done, `timeout` an unknown outcome. */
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
    if (!link.connected)
      throw new ArchipelagoError('unavailable', `node ${node} cannot be reached`, {
        hint: 'see `archipelago cluster status`',
      });
    return this.calls.over(link)(method, parameters, timeoutMs, signal);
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
