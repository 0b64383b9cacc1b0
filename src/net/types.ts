/** The public interface of `src/net`, and the limits that both ends of a link observe. */
import { type ArchipelagoError, assert, type Clock, type Log } from '../base/index.ts';
import type { PeerIdentity } from './identity.ts';
import type { NonMemberService } from './non-members.ts';

/** Each traffic class has its own connection, so that heartbeats never queue behind block data. */
export type Traffic = 'control' | 'bulk';

export const TRAFFIC_CLASSES: readonly Traffic[] = ['control', 'bulk'];

/**
 * When a host connects to a peer. All but `on-demand` are standing links, which are redialled until they connect.
 *
 * - `mutual`: the lower PeerId dials, and the other end only after `dialGraceMs`.
 * - `dial`: this end dials.
 * - `accept`: the peer is expected to dial. This end dials after `dialGraceMs` or at first use, at a limited rate.
 * - `on-demand`: this end dials at first use. The link closes after `idleMs` without use, if both ends have this
 * policy.
 */
export type LinkPolicy = 'mutual' | 'dial' | 'accept' | 'on-demand';

/** Another host that may connect to us and that we connect to. */
export interface Peer {
  peerId: string;
  /** For logs and error messages. */
  name: string;
  /** Multiaddrs without the `/p2p/…` part, tried in this order. */
  addresses: string[];
  /** `mutual` by default. */
  policy?: LinkPolicy;
  /** Multiplies this end's keep-alive interval, and the peer's timeout for it. From 1, the default, to 8. */
  keepAliveFactor?: number;
}

/** The limits of a host. Each peer announces its own in the handshake, and a sender observes the smaller of the two. */
export interface Limits {
  /** The largest payload of a frame. A larger one is refused before memory is allocated for it. */
  maxPayloadBytes: number;
  maxMetadataBytes: number;
  /** The maximum number of requests that one side of a link may have in flight. */
  maxOutstandingRequests: number;
  /** The maximum payload bytes of those requests and their replies. It must allow one full frame in each direction. */
  maxOutstandingBytes: number;
  /** One-way messages are dropped while more bytes than this wait to be sent on the link. */
  maxQueuedBytes: number;
}

export const DEFAULT_LIMITS: Limits = {
  maxPayloadBytes: 33 * 1024 * 1024,
  maxMetadataBytes: 64 * 1024,
  maxOutstandingRequests: 1024,
  maxOutstandingBytes: 72 * 1024 * 1024,
  maxQueuedBytes: 16 * 1024 * 1024,
};

/** The timeouts and intervals of a host, in milliseconds. */
export interface Timing {
  /** Each link sends a frame at least this often. */
  keepAliveMs: number;
  /** A peer that has sent nothing for this long is considered dead. */
  deadPeerMs: number;
  /** The total time for connecting, the Noise handshake and our handshake. */
  connectTimeoutMs: number;
  /** The first and the longest delay before reconnecting. It doubles with each failure, less up to half as jitter. */
  minBackoffMs: number;
  maxBackoffMs: number;
  /** The delay after a refused handshake: configuration rarely changes within seconds. */
  refusedBackoffMs: number;
  /** How long to wait for a peer that should dial before dialling it instead. It may have a stale address for us. */
  dialGraceMs: number;
  /** An on-demand link closes after this time without use. */
  idleMs: number;
}

export const DEFAULT_TIMING: Timing = {
  keepAliveMs: 500,
  deadPeerMs: 1500,
  connectTimeoutMs: 3000,
  minBackoffMs: 50,
  maxBackoffMs: 1000,
  refusedBackoffMs: 3000,
  dialGraceMs: 4000,
  idleMs: 10_000,
};

export interface HostAgreement {
  /** The value that is sent to peers in the hello, as a few hundred bytes of JSON. */
  readonly announcement: object;
  /** Throws to refuse the peer; both ends see the error. `announcement` is null if the peer sent no such value. */
  check(announcement: unknown): void;
}

export interface NetOptions {
  identity: PeerIdentity;
  /** The multiaddrs to listen on. `/ip4/127.0.0.1/tcp/0` selects a free port. */
  listen: string[];
  /** Hosts of another cluster are refused. */
  clusterId: string;
  /**
   * Separates the hosts of one node, which share its identity: 'control' hosts connect to control hosts, and 'data'
   * hosts to data hosts.
   */
  purpose: string;
  /**
   * The traffic classes that this host connects, both by default. Each costs one connection per peer. All hosts with
   * the same purpose must use the same classes.
   */
  traffic?: readonly Traffic[];
  /** Further settings on which both ends of a connection must agree. */
  agreement?: HostAgreement;
  /** Handles one-shot requests, also from non-member peers. If absent, only peers in the list can connect. */
  nonMembers?: NonMemberService;
  clock: Clock;
  log: Log;
  limits?: Partial<Limits>;
  timing?: Partial<Timing>;
  /** The wire versions that this host supports. Only tests set it. */
  wireVersions?: WireVersions;
}

export interface WireVersions {
  oldest: number;
  newest: number;
}

/** Receives a payload in consecutive parts. */
export interface PayloadSink {
  /** `part` is valid only during the call. */
  write(part: Uint8Array, offset: number): void;
}

/** Returns a payload to its sender after the link has copied its last byte. */
export type Release = (payload: Uint8Array) => void;

/**
 * Receives the response to one request. Exactly one of its methods is called, once, and never before `request` has
 * returned.
 */
export interface Completion {
  /**
   * If present, a link may write the reply's payload here as it arrives, and then calls `replied` with an empty one.
   * The request can still fail after a part has been written.
   */
  readonly sink?: PayloadSink;
  /** The peer replied. The callee owns both arrays, as described for `Handler`. */
  replied(status: number, metadata: Uint8Array, payload: Uint8Array): void;
  /**
   * The link went down (`timeout`, outcome unknown), the request was never sent (`unavailable`), or the peer's handler
   * failed with this error.
   */
  failed(error: ArchipelagoError): void;
}

/** Responds to one request, at any time and in any order. If the link has gone down, the response is discarded. */
export interface Responder {
  /** The maximum payload size that the requester allows. */
  readonly replyBytes: number;
  /**
   * `metadata` is copied. Ownership of `payload` passes to the link, so the caller must not modify it until `release`
   * is called. That can happen during this call, or never if the payload is not sent. A payload above `replyBytes`
   * reaches the requester as an `internal` error.
   */
  reply(status: number, metadata: Uint8Array, payload?: Uint8Array, release?: Release): void;
  /** The requester's `failed` gets an error with the same code, reason, message and hint. */
  fail(error: ArchipelagoError): void;
}

/**
 * Receives the frames of one traffic class. Calls are synchronous and in send order; a peer's next frame waits until
 * the call returns.
 *
 * Ownership: the handler owns `metadata` and `payload`, and may keep and modify them without a copy; `src/net` never
 * touches their bytes again. Small ones are views into a slab of Node's buffer pool, which stays in memory as long as
 * any view does, so a handler that keeps many small payloads for long should copy them.
 *
 * If `request` throws an ArchipelagoError, the peer receives it as the failure. Any other exception stops the process.
 */
export interface Handler {
  message(link: Link, type: number, metadata: Uint8Array, payload: Uint8Array): void;
  request(link: Link, type: number, metadata: Uint8Array, payload: Uint8Array, responder: Responder): void;
  /**
   * Returns a buffer of exactly `length` bytes for the payload of a request that has started to arrive, or null for a
   * new one. `request` gets it back, unless the connection ends first.
   */
  payloadBuffer?(type: number, length: number): Uint8Array | null;
}

export interface Reply {
  status: number;
  metadata: Uint8Array;
  payload: Uint8Array;
}

export interface CallOptions {
  timeoutMs: number;
  /** The maximum payload size of the reply; `DEFAULT_REPLY_BYTES` by default. */
  replyBytes?: number;
}

/** The default maximum payload size of a reply. */
export const DEFAULT_REPLY_BYTES = 64 * 1024;

export interface LinkState {
  /**
   * `idle`: the peer is not in the list, it is the dialling side and has not connected, or the link is not in use.
   * `refused`: one side refused the handshake.
   */
  status: 'connected' | 'connecting' | 'refused' | 'idle';
  /** The reason why there is no connection, if known. */
  error: ArchipelagoError | null;
}

/**
 * The link to one peer for one traffic class. The object lives as long as its host, across any number of connections.
 */
export interface Link {
  readonly peerId: string;
  readonly traffic: Traffic;
  /** The peer's name from `setPeers`, or its PeerId. */
  readonly name: string;
  readonly connected: boolean;
  /** True for an on-demand link that is closed and has not been needed lately. The peer's state is then unknown. */
  readonly dormant: boolean;
  /** Counts the connections that have ended, unless they were closed for being idle. */
  readonly losses: number;
  /**
   * Counts connections. A request belongs to the connection on which it was sent and fails with it; it is never resent.
   */
  readonly incarnation: number;
  readonly state: LinkState;
  /** False if there is no connection or too much is outstanding. `onWritable` signals when that changes. */
  readonly writable: boolean;
  /** The bytes of frames in the send queue. */
  readonly queuedBytes: number;
  readonly outstandingRequests: number;
  /** The credit that those requests hold. */
  readonly outstandingBytes: number;
  /** Returns true if a request with these sizes would be accepted now. */
  canRequest(payloadBytes: number, replyBytes?: number): boolean;
  /**
   * Sends a one-way message. Returns false and drops the message if the link is down or its queue is full. A
   * dormant link is then dialled. `metadata` is copied. Ownership of `payload` passes to the link, so the caller must
   * not modify it afterwards.
   */
  send(type: number, metadata: Uint8Array, payload?: Uint8Array): boolean;
  /**
   * Sends the frames of this event loop iteration now instead of at its end. Use it before local work that the peer
   * need not wait for. Each call may cost a system call.
   */
  flush(): void;
  /**
   * Sends a request. `metadata` is copied; `payload` is borrowed until the completion is called. `replyBytes` bounds
   * the reply's payload and counts as outstanding, so that a slow network cannot grow either side's memory. Without a
   * connection or credit, the completion fails with `unavailable`.
   */
  request(
    type: number,
    metadata: Uint8Array,
    payload: Uint8Array | null,
    completion: Completion,
    replyBytes?: number,
  ): void;
  /**
   * The promise form of `request`, for slow paths. After a `timeout` the outcome is unknown. While the link stays up,
   * the request then keeps its credit and borrows `payload` until the peer responds. Without credit, the call waits
   * ahead of all later requests. If it times out or the link goes down meanwhile, it fails with `unavailable`.
   */
  call(type: number, metadata: Uint8Array, payload: Uint8Array | null, options: CallOptions): Promise<Reply>;
  /**
   * Resolves when the link is connected, immediately if it already is. An on-demand link is dialled for that long.
   * Rejects with the link's last error, or `timeout`.
   */
  waitUp(timeoutMs: number): Promise<void>;
  /**
   * Like `waitUp`, but fails fast, with `unavailable`: when one attempt at each address has failed, and at once for a
   * standing link that is down.
   */
  reach(timeoutMs: number): Promise<void>;
  /** Keeps an on-demand link connected until the returned function is called. */
  hold(): () => void;
  /** Each of these returns a function that unsubscribes. */
  onUp(listener: (incarnation: number) => void): () => void;
  /** Called after the outstanding requests of that incarnation have failed. */
  onDown(listener: (incarnation: number, error: ArchipelagoError) => void): () => void;
  /** Makes `onWritable` signal when credit returns, for a caller that has reached a lower limit of its own. */
  watchCredit(): void;
  onWritable(listener: () => void): () => void;
}

export function checkLimits(limits: Limits): void {
  assert(limits.maxPayloadBytes >= 1 && limits.maxMetadataBytes >= 1024, 'the frame limits leave space for data');
  assert(limits.maxPayloadBytes + limits.maxMetadataBytes < 2 ** 31, 'a frame length fits its field');
  assert(limits.maxOutstandingRequests >= 1, 'a request can be sent');
  assert(
    limits.maxOutstandingBytes >= 2 * limits.maxPayloadBytes,
    'the largest request and its reply fit the outstanding bytes',
  );
}

export function checkTiming(timing: Timing): void {
  assert(timing.deadPeerMs >= 2 * timing.keepAliveMs, 'a peer can send two keep-alives before it is considered dead');
  assert(timing.minBackoffMs <= timing.maxBackoffMs, 'the minimum backoff does not exceed the maximum');
}
