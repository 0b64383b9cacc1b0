/**
 * One connection of a link after its handshake. It tracks outbound requests, inbound requests and keep-alives. When it
 * ends, each outstanding request fails once; nothing carries over to the next connection.
 *
 * Flow control is credit-based and never stops reading: two sides that both stop reading while their own replies are
 * blocked would deadlock. Each side limits its outstanding requests, by count and by request plus reply bytes, to the
 * smaller of its own and the peer's limits, and disconnects a peer that exceeds them.
 */
import { ArchipelagoError, assert, EMPTY } from '../base/index.ts';
import type { FrameChannel } from './channel.ts';
import {
  type FrameHeader,
  IDLE_CLOSE_VERSION,
  KIND_CLOSE,
  KIND_FAILURE,
  KIND_KEEP_ALIVE,
  KIND_MESSAGE,
  KIND_REPLY,
  KIND_REQUEST,
  KIND_STAY,
  ProtocolError,
} from './frame.ts';
import { type Agreement, decodeError, encodeError } from './handshake.ts';
import { IdleClose } from './idle-close.ts';
import type { Completion, Handler, Limits, Link, PayloadSink, Release, Responder, Timing } from './types.ts';

const MAX_REQUEST_ID = 0xffff_ffff;
const MAX_KEEP_ALIVE_FACTOR = 8;

/** An outstanding request. */
interface Pending {
  completion: Completion;
  /** Its share of the outstanding bytes. */
  bytes: number;
}

export interface SessionOwner {
  readonly link: Link;
  readonly limits: Limits;
  readonly timing: Timing;
  /** False if the link is on demand and nothing holds it. */
  readonly isWanted: boolean;
  readonly keepAliveFactor: number;
  handler(): Handler | null;
  /** Called when a closing connection stays open after all. */
  resumed(): void;
  /** Called when request credit or queue space has become available. */
  progressed(): void;
  /**
   * Called once. The owner must drop the session before it calls `failOutstanding`, so that a retry from a completion
   * does not use the dead session.
   */
  ended(session: Session, error: ArchipelagoError): void;
}

export class Session {
  readonly version: number;
  /** The effective limits for a frame and for outstanding requests: the smaller of ours and the peer's. */
  readonly maxPayloadBytes: number;
  readonly maxMetadataBytes: number;
  private readonly maxRequests: number;
  private readonly maxBytes: number;
  private readonly channel: FrameChannel;
  private readonly owner: SessionOwner;
  private readonly pending = new Map<number, Pending>();
  private pendingBytes = 0;
  private nextRequestId = 1;
  /** The peer's outstanding requests, counted as the peer counts them. */
  private inboundRequests = 0;
  private inboundBytes = 0;
  private receiveIdleMs = 0;
  private sendIdleMs = 0;
  /** The keep-alive factors that each end has announced. */
  private ownFactor = 1;
  private peerFactor = 1;
  private readonly idle = new IdleClose();
  private ended = false;

  constructor(channel: FrameChannel, agreement: Agreement, owner: SessionOwner) {
    const { peerLimits } = agreement;
    this.version = agreement.version;
    this.channel = channel;
    this.owner = owner;
    this.maxPayloadBytes = Math.min(owner.limits.maxPayloadBytes, peerLimits.maxPayloadBytes);
    this.maxMetadataBytes = Math.min(owner.limits.maxMetadataBytes, peerLimits.maxMetadataBytes);
    this.maxRequests = Math.min(owner.limits.maxOutstandingRequests, peerLimits.maxOutstandingRequests);
    this.maxBytes = Math.min(owner.limits.maxOutstandingBytes, peerLimits.maxOutstandingBytes);
    channel.admit(owner.limits.maxMetadataBytes, owner.limits.maxPayloadBytes, this.placePayload);
    channel.listen(this.onFrame, this.onEnd, () => owner.progressed());
  }

  /** True if the connection is closing, or has closed, because it was idle. Nothing may be sent then. */
  get closing(): boolean {
    return this.idle.closing;
  }

  get queuedBytes(): number {
    return this.channel.outbox.queuedBytes;
  }

  get outstandingRequests(): number {
    return this.pending.size;
  }

  get outstandingBytes(): number {
    return this.pendingBytes;
  }

  get writable(): boolean {
    return (
      this.pending.size < this.maxRequests &&
      this.pendingBytes < this.maxBytes &&
      this.queuedBytes < this.owner.limits.maxQueuedBytes
    );
  }

  canRequest(bytes: number): boolean {
    return this.pending.size < this.maxRequests && this.pendingBytes + bytes <= this.maxBytes;
  }

  sendMessage(type: number, metadata: Uint8Array, payload: Uint8Array): boolean {
    this.checkSizes(metadata, payload);
    if (this.queuedBytes >= this.owner.limits.maxQueuedBytes) return false;
    this.idle.sent();
    this.channel.send(KIND_MESSAGE, 0, type, metadata, payload);
    return true;
  }

  flush(): void {
    this.channel.flush();
  }

  /** The caller must have checked `canRequest`. */
  sendRequest(
    type: number,
    metadata: Uint8Array,
    payload: Uint8Array,
    completion: Completion,
    replyBytes: number,
  ): void {
    this.checkSizes(metadata, payload);
    const bytes = payload.byteLength + replyBytes;
    assert(!this.ended && this.canRequest(bytes), 'a request has a connection and credit');
    const id = this.takeRequestId();
    this.pending.set(id, { completion, bytes });
    this.pendingBytes += bytes;
    this.idle.sent();
    this.channel.send(KIND_REQUEST, id, type, metadata, payload, replyBytes);
  }

  /** Called by the host's timer. `elapsedMs` is capped near the timer interval, so that our own pauses do not count. */
  tick(elapsedMs: number): void {
    const { keepAliveMs, deadPeerMs, idleMs } = this.owner.timing;
    this.receiveIdleMs = this.channel.takeReceived() ? 0 : this.receiveIdleMs + elapsedMs;
    this.sendIdleMs = this.channel.takeSent() ? 0 : this.sendIdleMs + elapsedMs;
    if (this.receiveIdleMs >= deadPeerMs * this.peerFactor) {
      this.end(
        new ArchipelagoError(
          'unavailable',
          `${this.owner.link.name} was unresponsive for ${Math.round(this.receiveIdleMs)} ms`,
        ),
      );
      return;
    }
    const isRecent = this.version >= IDLE_CLOSE_VERSION;
    const factor = isRecent ? Math.min(this.owner.keepAliveFactor, MAX_KEEP_ALIVE_FACTOR) : 1;
    // The tick after a frame does not count as idle, hence the half.
    if (factor !== this.ownFactor || this.sendIdleMs >= keepAliveMs * (factor - 0.5)) {
      this.ownFactor = factor;
      this.channel.send(KIND_KEEP_ALIVE, 0, factor === 1 ? 0 : factor, EMPTY);
      this.sendIdleMs = 0;
    }
    if (isRecent && this.idle.tick(elapsedMs, this.isUnused, idleMs))
      this.channel.send(KIND_CLOSE, this.idle.receivedFrames, 0, EMPTY);
  }

  private get isUnused(): boolean {
    return !this.owner.isWanted && this.pending.size === 0 && this.inboundRequests === 0;
  }

  private takeClose(peerReceivedFrames: number): void {
    if (this.isUnused && this.idle.isComplete(peerReceivedFrames)) {
      this.idle.closing = true;
      this.end(new ArchipelagoError('unavailable', 'the link was idle'));
    } else this.channel.send(KIND_STAY, 0, 0, EMPTY);
  }

  /** Must precede the frame's handler, which may use the link. */
  private countFrame(): void {
    const wasClosing = this.idle.closing;
    this.idle.received();
    if (wasClosing) this.owner.resumed();
  }

  end(error: ArchipelagoError): void {
    this.channel.end(error);
  }

  /** Fails all outstanding requests. Called once, after the session has ended. */
  failOutstanding(error: ArchipelagoError): void {
    assert(this.ended, 'requests fail when their connection has ended');
    const waiting = [...this.pending.values()];
    this.pending.clear();
    this.pendingBytes = 0;
    for (const { completion } of waiting) completion.failed(error);
  }

  /** Sends a response to the peer. `bytes` is the credit that its request consumed. */
  respond(
    kind: number,
    id: number,
    status: number,
    metadata: Uint8Array,
    payload: Uint8Array,
    bytes: number,
    release: Release | null,
  ): void {
    if (this.ended) return;
    this.inboundRequests -= 1;
    this.inboundBytes -= bytes;
    assert(this.inboundRequests >= 0 && this.inboundBytes >= 0, 'only counted requests get a response');
    this.idle.sent();
    this.channel.send(kind, id, status, metadata, payload, 0, release);
  }

  private checkSizes(metadata: Uint8Array, payload: Uint8Array): void {
    if (metadata.byteLength > this.maxMetadataBytes || payload.byteLength > this.maxPayloadBytes) {
      throw new ArchipelagoError(
        'invalid-argument',
        `frame of ${metadata.byteLength} + ${payload.byteLength} bytes is too large for ${this.owner.link.name}`,
      );
    }
  }

  private takeRequestId(): number {
    let id = this.nextRequestId;
    // After 2^32 requests the ids wrap, and an old request may still be outstanding under the next one.
    while (this.pending.has(id)) id = id === MAX_REQUEST_ID ? 1 : id + 1;
    this.nextRequestId = id === MAX_REQUEST_ID ? 1 : id + 1;
    return id;
  }

  private readonly placePayload = (header: FrameHeader): Uint8Array | PayloadSink | null => {
    if (header.kind === KIND_REPLY) return this.pending.get(header.requestId)?.completion.sink ?? null;
    if (header.kind !== KIND_REQUEST) return null;
    return this.owner.handler()?.payloadBuffer?.(header.type, header.payloadBytes) ?? null;
  };

  private readonly onFrame = (header: FrameHeader, metadata: Uint8Array, payload: Uint8Array): void => {
    if (header.kind <= KIND_FAILURE) this.countFrame();
    switch (header.kind) {
      case KIND_MESSAGE:
        this.owner.handler()?.message(this.owner.link, header.type, metadata, payload);
        break;
      case KIND_REQUEST:
        this.takeRequest(header, metadata, payload);
        break;
      case KIND_REPLY:
        this.settle(header.requestId)?.replied(header.type, metadata, payload);
        this.owner.progressed();
        break;
      case KIND_FAILURE: {
        // If this throws, the request must still be outstanding, so that it fails with the connection.
        const error = decodeError(metadata);
        this.settle(header.requestId)?.failed(error);
        this.owner.progressed();
        break;
      }
      case KIND_KEEP_ALIVE:
        this.peerFactor = Math.min(Math.max(header.type, 1), MAX_KEEP_ALIVE_FACTOR);
        break;
      case KIND_CLOSE:
        this.takeClose(header.requestId);
        break;
      case KIND_STAY:
        this.idle.stay();
        this.owner.resumed();
        break;
      default:
        throw new ProtocolError(`frame of unknown kind ${header.kind}`);
    }
  };

  private takeRequest(header: FrameHeader, metadata: Uint8Array, payload: Uint8Array): void {
    const { limits, link } = this.owner;
    const bytes = header.payloadBytes + header.replyBytes;
    this.inboundRequests += 1;
    this.inboundBytes += bytes;
    if (this.inboundRequests > limits.maxOutstandingRequests || this.inboundBytes > limits.maxOutstandingBytes) {
      throw new ProtocolError(`${link.name} exceeded the limit on outstanding requests`);
    }
    const responder = new SessionResponder(this, header.requestId, header.replyBytes, bytes);
    const handler = this.owner.handler();
    if (handler === null) {
      responder.fail(new ArchipelagoError('unavailable', 'the node is still starting'));
      return;
    }
    try {
      handler.request(link, header.type, metadata, payload, responder);
    } catch (error) {
      if (!(error instanceof ArchipelagoError)) throw error;
      responder.fail(error);
    }
  }

  /** Removes an outstanding request and returns its completion, or null if the id is unknown. */
  private settle(id: number): Completion | null {
    const pending = this.pending.get(id);
    if (pending === undefined) return null;
    this.pending.delete(id);
    this.pendingBytes -= pending.bytes;
    return pending.completion;
  }

  private readonly onEnd = (error: ArchipelagoError): void => {
    assert(!this.ended, 'a session ends once');
    this.ended = true;
    this.owner.ended(this, error);
  };
}

/** The `Responder` that is passed to handlers. */
class SessionResponder implements Responder {
  readonly replyBytes: number;
  private readonly session: Session;
  private readonly id: number;
  private readonly bytes: number;
  private responded = false;

  constructor(session: Session, id: number, replyBytes: number, bytes: number) {
    this.session = session;
    this.id = id;
    this.replyBytes = replyBytes;
    this.bytes = bytes;
  }

  reply(status: number, metadata: Uint8Array, payload: Uint8Array = EMPTY, release: Release | null = null): void {
    if (payload.byteLength > this.replyBytes || payload.byteLength > this.session.maxPayloadBytes) {
      this.fail(
        new ArchipelagoError(
          'internal',
          `reply of ${payload.byteLength} bytes where the requester allowed ${this.replyBytes}`,
        ),
      );
    } else if (metadata.byteLength > this.session.maxMetadataBytes) {
      this.fail(new ArchipelagoError('internal', `reply with ${metadata.byteLength} bytes of metadata is too large`));
    } else {
      this.send(KIND_REPLY, status, metadata, payload, release);
    }
  }

  fail(error: ArchipelagoError): void {
    this.send(KIND_FAILURE, 0, encodeError(error, this.session.maxMetadataBytes), EMPTY, null);
  }

  private send(kind: number, status: number, metadata: Uint8Array, payload: Uint8Array, release: Release | null): void {
    assert(!this.responded, 'a request gets one response');
    this.responded = true;
    this.session.respond(kind, this.id, status, metadata, payload, this.bytes, release);
  }
}
