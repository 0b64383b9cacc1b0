/** The implementation of `Link`: a stable object that outlives its connections. */
import { ArchipelagoError, assert, type Clock, EMPTY, type Log } from '../base/index.ts';
import type { FrameChannel } from './channel.ts';
import type { Dialer } from './dialer.ts';
import type { Agreement } from './handshake.ts';
import { Session, type SessionOwner } from './session.ts';
import {
  type CallOptions,
  type Completion,
  DEFAULT_REPLY_BYTES,
  type Handler,
  type Limits,
  type Link,
  type LinkState,
  type Reply,
  type Timing,
  type Traffic,
} from './types.ts';

/** A link's view of its host. */
export interface LinkContext {
  readonly clock: Clock;
  readonly log: Log;
  readonly limits: Limits;
  readonly timing: Timing;
  handler(traffic: Traffic): Handler | null;
}

/** A caller of `waitUp` or `reach`. */
interface Waiter {
  readonly failsFast: boolean;
  end(error: ArchipelagoError | null): void;
}

/** A caller of `call` that waits for credit. */
interface QueuedCall {
  readonly bytes: number;
  send(session: Session): void;
  failed(error: ArchipelagoError): void;
}

export class PeerLink implements Link, SessionOwner {
  readonly peerId: string;
  readonly traffic: Traffic;
  name: string;
  incarnation = 0;
  losses = 0;
  state: LinkState = { status: 'idle', error: null };
  keepAliveFactor = 1;
  /** Null while the peer is not in the list. */
  dialer: Dialer | null = null;
  /** Inbound handshakes whose HELLO this end has accepted. It must not dial meanwhile. */
  inboundHandshakes = 0;
  /** True from the HELLO of this end's dial until the end of that handshake. */
  hasSentHello = false;
  private readonly context: LinkContext;
  private session: Session | null = null;
  private holds = 0;
  /** True from a dropped message until the end of the dial that it caused. */
  private hasDropped = false;
  private readonly waiters = new Set<Waiter>();
  /** Oldest first. Each volume has only a few calls at a time, and each call has a timeout. */
  private readonly queuedCalls = new Set<QueuedCall>();
  /** True if a caller has hit backpressure and is waiting for `onWritable`. */
  private blocked = false;
  private readonly upListeners = new Set<(incarnation: number) => void>();
  private readonly downListeners = new Set<(incarnation: number, error: ArchipelagoError) => void>();
  private readonly writableListeners = new Set<() => void>();

  constructor(peerId: string, traffic: Traffic, context: LinkContext) {
    this.peerId = peerId;
    this.traffic = traffic;
    this.name = peerId;
    this.context = context;
  }

  get connected(): boolean {
    return this.usable !== null;
  }

  get dormant(): boolean {
    return !this.connected && !this.isWanted && !this.dialer?.hasFailedLately;
  }

  private get usable(): Session | null {
    return this.session?.closing ? null : this.session;
  }

  get writable(): boolean {
    const writable = this.usable?.writable ?? false;
    if (!writable) this.blocked = true;
    return writable;
  }

  get queuedBytes(): number {
    return this.session?.queuedBytes ?? 0;
  }

  get outstandingRequests(): number {
    return this.session?.outstandingRequests ?? 0;
  }

  get outstandingBytes(): number {
    return this.session?.outstandingBytes ?? 0;
  }

  canRequest(payloadBytes: number, replyBytes = DEFAULT_REPLY_BYTES): boolean {
    const can = this.queuedCalls.size === 0 && (this.usable?.canRequest(payloadBytes + replyBytes) ?? false);
    if (!can) this.blocked = true;
    return can;
  }

  watchCredit(): void {
    this.blocked = true;
  }

  send(type: number, metadata: Uint8Array, payload: Uint8Array = EMPTY): boolean {
    const sent = this.usable?.sendMessage(type, metadata, payload) ?? false;
    if (sent) return true;
    this.blocked = true;
    if (this.session === null && !this.hasDropped) {
      this.hasDropped = true;
      this.dialer?.demand();
    }
    return false;
  }

  flush(): void {
    this.session?.flush();
  }

  request(
    type: number,
    metadata: Uint8Array,
    payload: Uint8Array | null,
    completion: Completion,
    replyBytes = DEFAULT_REPLY_BYTES,
  ): void {
    const bytes = payload ?? EMPTY;
    if (this.session !== null && this.canRequest(bytes.byteLength, replyBytes)) {
      this.session.sendRequest(type, metadata, bytes, completion, replyBytes);
      return;
    }
    const error = this.usable === null ? this.notConnected() : this.noCredit();
    this.blocked = true;
    queueMicrotask(() => completion.failed(error));
  }

  call(type: number, metadata: Uint8Array, payload: Uint8Array | null, options: CallOptions): Promise<Reply> {
    const { timeoutMs, replyBytes = DEFAULT_REPLY_BYTES } = options;
    return new Promise((resolve, reject) => {
      if (!this.connected) throw this.notConnected();
      const timer = this.context.clock.setTimer(timeoutMs, () => {
        if (this.queuedCalls.delete(call)) {
          reject(this.noCredit());
          this.progressed();
        } else reject(new ArchipelagoError('timeout', `no response from ${this.name} within ${timeoutMs} ms`));
      });
      const completion: Completion = {
        replied(status, replyMetadata, replyPayload) {
          timer.cancel();
          resolve({ status, metadata: replyMetadata, payload: replyPayload });
        },
        failed(error) {
          timer.cancel();
          reject(error);
        },
      };
      const call: QueuedCall = {
        bytes: (payload?.byteLength ?? 0) + replyBytes,
        send: (session) => session.sendRequest(type, metadata, payload ?? EMPTY, completion, replyBytes),
        failed: completion.failed,
      };
      this.queuedCalls.add(call);
      this.sendQueuedCalls();
    });
  }

  private sendQueuedCalls(): void {
    for (const call of this.queuedCalls) {
      const session = this.usable;
      if (!session?.canRequest(call.bytes)) return;
      this.queuedCalls.delete(call);
      try {
        call.send(session);
      } catch (error) {
        // The session refuses a frame that is too large.
        if (!(error instanceof ArchipelagoError)) throw error;
        call.failed(error);
      }
    }
  }

  waitUp(timeoutMs: number): Promise<void> {
    return this.connected ? Promise.resolve() : this.wait(timeoutMs, false);
  }

  reach(timeoutMs: number): Promise<void> {
    if (this.connected) return Promise.resolve();
    // A closing connection is about to stay or to be dialled again, whatever the policy has become.
    const limitMs = Math.min(timeoutMs, this.session === null ? (this.dialer?.patienceMs ?? 0) : timeoutMs);
    return limitMs > 0 ? this.wait(limitMs, true) : Promise.reject(this.notConnected());
  }

  hold(): () => void {
    let isHeld = true;
    this.holds++;
    if (this.session === null) this.dialer?.demand();
    return () => {
      if (isHeld) this.holds--;
      isHeld = false;
    };
  }

  private wait(timeoutMs: number, failsFast: boolean): Promise<void> {
    const waiting = new Promise<void>((resolve, reject) => {
      const timer = this.context.clock.setTimer(timeoutMs, () => {
        const message = `no connection to ${this.name} within ${Math.round(timeoutMs)} ms`;
        if (failsFast) waiter.end(new ArchipelagoError('unavailable', message, { cause: this.state.error }));
        else waiter.end(this.state.error ?? new ArchipelagoError('timeout', message));
      });
      const waiter: Waiter = {
        failsFast,
        end: (error) => {
          timer.cancel();
          this.waiters.delete(waiter);
          if (error === null) resolve();
          else reject(error);
        },
      };
      this.waiters.add(waiter);
    });
    // The hold ends in a microtask, so no frame can close the connection before the caller has used it.
    return waiting.finally(this.hold());
  }

  onUp(listener: (incarnation: number) => void): () => void {
    return subscribe(this.upListeners, listener);
  }

  onDown(listener: (incarnation: number, error: ArchipelagoError) => void): () => void {
    return subscribe(this.downListeners, listener);
  }

  onWritable(listener: () => void): () => void {
    return subscribe(this.writableListeners, listener);
  }

  // The following members are for the host and the session. They are not part of `Link`.

  get link(): Link {
    return this;
  }

  get isWanted(): boolean {
    return this.holds > 0 || this.hasDropped || (this.dialer?.isStanding ?? false);
  }

  get needsDial(): boolean {
    return this.session === null && this.inboundHandshakes === 0 && this.isWanted;
  }

  get limits(): Limits {
    return this.context.limits;
  }

  get timing(): Timing {
    return this.context.timing;
  }

  handler(): Handler | null {
    return this.context.handler(this.traffic);
  }

  /**
   * Installs a connection after a successful handshake. It replaces any existing one: the peer would not have dialled
   * if that one were still alive.
   */
  attach(channel: FrameChannel, agreement: Agreement): void {
    this.detach(new ArchipelagoError('unavailable', 'replaced by a new connection'));
    this.incarnation += 1;
    this.session = new Session(channel, agreement, this);
    this.state = { status: 'connected', error: null };
    this.context.log.info(
      { peer: this.name, traffic: this.traffic, incarnation: this.incarnation, wireVersion: agreement.version },
      'link up',
    );
    this.hasDropped = false;
    this.dialer?.connected(this);
    for (const listener of [...this.upListeners]) listener(this.incarnation);
    this.resumed();
  }

  resumed(): void {
    if (!this.connected) return;
    for (const waiter of [...this.waiters]) waiter.end(null);
    this.progressed();
  }

  /** Called when every address has failed, or the peer has left the list. */
  dialFailed(): void {
    this.hasDropped = false;
    if (this.session !== null || this.inboundHandshakes > 0) return;
    for (const waiter of [...this.waiters]) if (waiter.failsFast) waiter.end(this.notConnected());
  }

  /** Closes the connection, if there is one. */
  detach(error: ArchipelagoError): void {
    this.session?.end(error);
    assert(this.session === null, 'a session ends synchronously');
  }

  /** Records the start or the result of a connection attempt. A new error is logged. */
  setState(state: LinkState): void {
    if (this.session !== null) return;
    const isNewError = state.error !== null && state.error.message !== this.state.error?.message;
    this.state =
      state.error === null && state.status === 'connecting' ? { status: 'connecting', error: this.state.error } : state;
    if (!isNewError) return;
    const { code, message, hint } = state.error!;
    this.context.log.warn({ peer: this.name, traffic: this.traffic, code, hint }, `link ${state.status}: ${message}`);
  }

  tick(elapsedMs: number): void {
    this.session?.tick(elapsedMs);
  }

  progressed(): void {
    if (this.queuedCalls.size > 0) this.sendQueuedCalls();
    if (!this.blocked || !this.usable?.writable) return;
    this.blocked = false;
    for (const listener of [...this.writableListeners]) listener();
  }

  ended(session: Session, error: ArchipelagoError): void {
    assert(session === this.session, "only the link's current session ends");
    const incarnation = this.incarnation;
    this.session = null;
    const wasIdle = session.closing;
    if (!wasIdle) this.losses++;
    this.state = { status: 'idle', error: wasIdle ? null : error };
    const reason = wasIdle ? 'idle' : error.message;
    this.context.log.info({ peer: this.name, traffic: this.traffic, incarnation, reason }, 'link down');
    for (const call of this.queuedCalls) call.failed(this.notConnected());
    this.queuedCalls.clear();
    // Not `unavailable`: the peer may have executed the request.
    session.failOutstanding(
      new ArchipelagoError('timeout', `connection to ${this.name} lost before its response: ${error.message}`, {
        cause: error,
      }),
    );
    for (const listener of [...this.downListeners]) listener(incarnation, error);
    if (wasIdle) this.dialer?.dialNext();
    else this.dialer?.lost(this);
  }

  private noCredit(): ArchipelagoError {
    return new ArchipelagoError('unavailable', `too many requests are outstanding at ${this.name}`);
  }

  private notConnected(): ArchipelagoError {
    const { error } = this.state;
    return new ArchipelagoError(
      'unavailable',
      `not connected to ${this.name}${error === null ? '' : `: ${error.message}`}`,
      {
        ...(error === null ? {} : { cause: error }),
      },
    );
  }
}

function subscribe<Listener>(listeners: Set<Listener>, listener: Listener): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}
