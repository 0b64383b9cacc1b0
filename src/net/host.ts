/**
 * The network endpoint of one process: the allow-list, one link per peer and traffic class, and the keep-alive timer.
 */
import { randomInt } from 'node:crypto';
import { ArchipelagoError, assert, type Clock, type Log, Prng, type Timer } from '../base/index.ts';
import { abortConnection } from './abort.ts';
import { FrameChannel } from './channel.ts';
import { DialPacer, FALLBACK_RATE, RETRY_RATE } from './dial-pacer.ts';
import { Dialer, type DialerContext, RefusedError } from './dialer.ts';
import {
  type Agreement,
  handshakeAsDialer,
  handshakeAsListener,
  OUR_WIRE_VERSIONS,
  type OurHello,
} from './handshake.ts';
import type { Node, Opened } from './libp2p-node.ts';
import { type LinkContext, PeerLink } from './link.ts';
import { NonMemberServer, ONE_SHOT, type OneShotRequest, sendOneShot } from './non-members.ts';
import {
  checkLimits,
  checkTiming,
  DEFAULT_LIMITS,
  DEFAULT_TIMING,
  type Handler,
  type Limits,
  type Link,
  type NetOptions,
  type Peer,
  type Timing,
  TRAFFIC_CLASSES,
  type Traffic,
} from './types.ts';

/** The time that a refused peer has to read the reason. */
const REFUSAL_LINGER_MS = 1000;

interface KnownPeer {
  links: Record<Traffic, PeerLink>;
  allowed: boolean;
  dialer: Dialer | null;
}

export class NetHost implements LinkContext, DialerContext {
  readonly peerId: string;
  readonly clock: Clock;
  readonly log: Log;
  readonly limits: Limits;
  readonly timing: Timing;
  readonly random = new Prng(randomInt(2 ** 32));
  readonly fallbackPacer = new DialPacer(FALLBACK_RATE);
  readonly retryPacer = new DialPacer(RETRY_RATE);
  private readonly traffic: readonly Traffic[];
  private readonly protocolPrefix: string;
  private readonly hello: OurHello;
  private readonly purpose: string;
  private readonly nonMembers: NonMemberServer | null;
  private readonly handlers = new Map<Traffic, Handler>();
  /** Current and former peers, and any for which a link was requested. A link lives until `release`. */
  private readonly known = new Map<string, KnownPeer>();
  /** Channels with a handshake in progress, or with a refusal that is still being delivered. */
  private readonly handshakes = new Set<FrameChannel>();
  private node: Node | null = null;
  private timer: Timer | null = null;
  private stopping: Promise<void> | null = null;

  private constructor(options: NetOptions) {
    this.peerId = options.identity.peerId;
    this.clock = options.clock;
    this.log = options.log.child({ host: options.purpose });
    this.limits = { ...DEFAULT_LIMITS, ...options.limits };
    this.timing = { ...DEFAULT_TIMING, ...options.timing };
    checkLimits(this.limits);
    checkTiming(this.timing);
    this.traffic = options.traffic ?? TRAFFIC_CLASSES;
    this.purpose = options.purpose;
    this.protocolPrefix = `/archipelago/${options.purpose}/`;
    this.nonMembers = options.nonMembers
      ? new NonMemberServer({
          service: options.nonMembers,
          isMember: (peerId) => this.isAllowed(peerId),
          clock: this.clock,
          log: this.log,
        })
      : null;
    const { maxPayloadBytes, maxMetadataBytes, maxOutstandingRequests, maxOutstandingBytes } = this.limits;
    this.hello = {
      cluster: options.clusterId,
      versions: options.wireVersions ?? OUR_WIRE_VERSIONS,
      limits: { maxPayloadBytes, maxMetadataBytes, maxOutstandingRequests, maxOutstandingBytes },
      announcement: options.agreement?.announcement ?? null,
      check: (announcement) => options.agreement?.check(announcement),
    };
  }

  /** Starts listening. No peer can connect before `setPeers`, so handlers should be set in between. */
  static async start(options: NetOptions): Promise<NetHost> {
    const host = new NetHost(options);
    const { startNode } = await import('./libp2p-node.ts');
    host.node = await startNode({
      identity: options.identity,
      listen: options.listen,
      clock: options.clock,
      isAllowed: (peerId) =>
        host.isAllowed(peerId) || (host.stopping === null && (host.nonMembers?.admits(peerId) ?? false)),
      denied: (peerId) => host.log.warn({ peerId }, 'refused a connection: the PeerId is not in the list of peers'),
      opened: (connection) => host.nonMembers?.opened(connection),
      protocols: [...host.traffic, ...(host.nonMembers === null ? [] : [ONE_SHOT])].map(
        (last) => host.protocolPrefix + last,
      ),
      accept: (protocol, opened) => {
        const last = protocol.slice(host.protocolPrefix.length);
        if (last === ONE_SHOT) host.nonMembers?.accept(opened);
        else host.accept(last as Traffic, opened);
      },
    });
    host.scheduleTick();
    return host;
  }

  /** The multiaddrs that peers can dial, with the ports that were actually bound. */
  get addresses(): string[] {
    assert(this.node !== null, 'a host has been started');
    return this.node.addresses;
  }

  /**
   * Replaces the allow-list; our own entry is ignored. Both ends of a standing link dial if no connection arrives,
   * because a host that has moved cannot be reached at its old address.
   */
  setPeers(peers: Peer[]): void {
    if (this.stopping !== null) return;
    const wanted = new Map(peers.filter((peer) => peer.peerId !== this.peerId).map((peer) => [peer.peerId, peer]));
    for (const [peerId, known] of this.known) {
      if (known.allowed && !wanted.has(peerId)) this.forget(peerId, known);
    }
    for (const peer of wanted.values()) {
      const known = this.peerFor(peer.peerId);
      known.allowed = true;
      known.dialer ??= this.dialerFor(peer.peerId, known);
      for (const traffic of TRAFFIC_CLASSES) {
        known.links[traffic].name = peer.name;
        known.links[traffic].keepAliveFactor = peer.keepAliveFactor ?? 1;
      }
      known.dialer.configure(peer.addresses, peer.policy ?? 'mutual');
    }
  }

  /** Returns the link to a peer. The same arguments give the same object, whether or not the peer is in the list. */
  link(peerId: string, traffic: Traffic): Link {
    return this.peerFor(peerId).links[traffic];
  }

  /** Frees the links of a peer that is no longer in the list. If it returns, it gets new ones. */
  release(peerId: string): void {
    if (this.known.get(peerId)?.allowed === false) this.known.delete(peerId);
  }

  /**
   * Sets the handler for a traffic class. Until then, requests are refused with `unavailable` and messages are dropped.
   */
  handle(traffic: Traffic, handler: Handler): void {
    assert(!this.handlers.has(traffic), `one handler for ${traffic} traffic`);
    this.handlers.set(traffic, handler);
  }

  /** Sends a one-shot request to a peer, which need not be in the list. See `non-members.ts` for the errors. */
  requestOnce(request: OneShotRequest): Promise<Uint8Array> {
    assert(this.node !== null, 'a host that sends a request has been started');
    return sendOneShot(this.node, this.purpose, request, this.clock);
  }

  /** Closes all connections and fails outstanding requests. Link objects stay valid but never reconnect. */
  stop(): Promise<void> {
    this.stopping ??= this.close();
    return this.stopping;
  }

  handler(traffic: Traffic): Handler | null {
    return this.handlers.get(traffic) ?? null;
  }

  private async close(): Promise<void> {
    this.timer?.cancel();
    const error = new ArchipelagoError('unavailable', 'this node is stopping');
    for (const known of this.known.values()) this.disconnect(known, error);
    for (const channel of [...this.handshakes]) channel.end(error);
    await this.node?.stop();
  }

  private isAllowed(peerId: string): boolean {
    return this.stopping === null && (this.known.get(peerId)?.allowed ?? false);
  }

  private peerFor(peerId: string): KnownPeer {
    let known = this.known.get(peerId);
    if (known === undefined) {
      const links = { control: new PeerLink(peerId, 'control', this), bulk: new PeerLink(peerId, 'bulk', this) };
      known = { links, allowed: false, dialer: null };
      this.known.set(peerId, known);
    }
    return known;
  }

  private forget(peerId: string, known: KnownPeer): void {
    known.allowed = false;
    this.disconnect(known, new ArchipelagoError('forbidden', 'the peer was removed from the list'));
    this.node?.drop(peerId);
  }

  private disconnect(known: KnownPeer, error: ArchipelagoError): void {
    known.dialer?.stop();
    known.dialer = null;
    for (const traffic of TRAFFIC_CLASSES) {
      const link = known.links[traffic];
      link.dialer = null;
      link.detach(error);
      link.setState({ status: 'idle', error });
      link.dialFailed();
    }
  }

  private dialerFor(peerId: string, known: KnownPeer): Dialer {
    const links = this.traffic.map((traffic) => known.links[traffic]);
    const dialer = new Dialer(peerId, links, this);
    for (const link of links) link.dialer = dialer;
    return dialer;
  }

  /**
   * A peer of wire version 1 may complete its attempt although ours has succeeded. Both ends then keep the connection
   * that the lower PeerId opened.
   */
  private attach(link: PeerLink, channel: FrameChannel, agreement: Agreement, dialledBy: string): void {
    const other = dialledBy === this.peerId ? link.peerId : this.peerId;
    if (link.connected && dialledBy > other)
      channel.end(new ArchipelagoError('unavailable', 'the link is already connected'));
    else link.attach(channel, agreement);
  }

  /** Opens a connection for a link and runs the handshake. Only for dialers. */
  async connect(link: PeerLink, address: string, signal: AbortSignal): Promise<void> {
    assert(this.node !== null, 'a host that dials has been started');
    const opened = await this.node.open(link.peerId, address, this.protocolPrefix + link.traffic, signal);
    const channel = this.track(opened);
    const onAbort = () => channel.end(new ArchipelagoError('unavailable', `the handshake with ${link.name} timed out`));
    signal.addEventListener('abort', onAbort);
    link.hasSentHello = true;
    try {
      await new Promise<void>((resolve, reject) => {
        handshakeAsDialer(channel, this.hello, {
          agreed: (agreement) => {
            this.attach(link, channel, agreement, this.peerId);
            resolve();
          },
          failed: (error, refusedBy) => {
            if (refusedBy === 'us') this.linger(channel, error);
            else channel.end(error);
            reject(refusedBy === 'neither' ? closedEarly(link, error) : new RefusedError(error));
          },
        });
        if (signal.aborted) onAbort();
      });
    } finally {
      link.hasSentHello = false;
      signal.removeEventListener('abort', onAbort);
      this.untrack(channel);
    }
  }

  /** Accepts a peer's stream. Its PeerId is authenticated, and was allowed when the connection was opened. */
  private accept(traffic: Traffic, opened: Opened): void {
    const peerId = opened.connection.remotePeer.toString();
    if (!this.isAllowed(peerId)) {
      abortConnection(opened.connection, new Error('the peer is not allowed'));
      return;
    }
    const link = this.peerFor(peerId).links[traffic];
    const channel = this.track(opened);
    const timer = this.clock.setTimer(this.timing.connectTimeoutMs, () => {
      channel.end(new ArchipelagoError('unavailable', `the handshake from ${link.name} timed out`));
    });
    let isAccepted = false;
    const accepts = () => {
      if (link.hasSentHello && this.peerId < peerId) return false;
      isAccepted = true;
      link.inboundHandshakes++;
      link.dialer?.yieldToPeer(link);
      return true;
    };
    const endHandshake = () => {
      timer.cancel();
      this.untrack(channel);
      if (isAccepted) link.inboundHandshakes--;
    };
    handshakeAsListener(channel, this.hello, accepts, {
      agreed: (agreement) => {
        endHandshake();
        this.attach(link, channel, agreement, peerId);
      },
      failed: (error, refusedBy) => {
        endHandshake();
        if (refusedBy === 'us') this.linger(channel, error);
        else channel.end(error);
        // The peer abandons its attempt when it accepts ours.
        if (refusedBy === 'neither' && !isAccepted && link.hasSentHello) return;
        link.setState({ status: refusedBy === 'neither' ? 'idle' : 'refused', error });
        if (isAccepted) link.dialer?.resume();
      },
    });
  }

  private track(opened: Opened): FrameChannel {
    const channel = new FrameChannel(opened.stream, opened.connection);
    this.handshakes.add(channel);
    return channel;
  }

  private untrack(channel: FrameChannel): void {
    this.handshakes.delete(channel);
  }

  /** Gives a refused peer time to read the reason. The peer then closes the connection. */
  private linger(channel: FrameChannel, error: ArchipelagoError): void {
    const end = () => {
      timer.cancel();
      this.handshakes.delete(channel);
      channel.end(error);
    };
    const timer = this.clock.setTimer(REFUSAL_LINGER_MS, end);
    this.handshakes.add(channel);
    channel.listen(
      () => {},
      end,
      () => {},
    );
  }

  /** One timer serves all links, to minimize the wake-ups of an idle host. */
  private scheduleTick(): void {
    const intervalMs = this.timing.keepAliveMs / 2;
    const startedMs = this.clock.nowMs();
    this.timer = this.clock.setTimer(intervalMs, () => {
      const lateMs = intervalMs * 1.2;
      // Do not count our own pause against the peer: the data that it sent meanwhile may still be in the socket.
      const elapsedMs = Math.min(this.clock.nowMs() - startedMs, lateMs);
      for (const { links } of this.known.values()) {
        for (const traffic of this.traffic) links[traffic].tick(elapsedMs);
      }
      for (const pacer of [this.fallbackPacer, this.retryPacer]) pacer.tick(elapsedMs === lateMs);
      if (this.stopping === null) this.scheduleTick();
    });
  }
}

function closedEarly(link: PeerLink, error: ArchipelagoError): ArchipelagoError {
  return new ArchipelagoError(
    'unavailable',
    `${link.name} closed the connection before the handshake: ${error.message}`,
    {
      cause: error,
      hint: "if this persists, that node does not have this node's PeerId in its peer list",
    },
  );
}
