/** A link between two simulated nodes, which a test can delay, cut and restore. */
import { ArchipelagoError, type Clock } from '../../../src/base/index.ts';
import type { CallOptions, Completion, Handler, Link, LinkState, Reply, Responder } from '../../../src/net/index.ts';

import { nextTurn } from '../turns.ts';

const NOTHING = new Uint8Array(0);

interface Outstanding {
  readonly completion: Completion;
  readonly bytes: number;
}

/** One end of a link. */
export class SimLink implements Link {
  readonly traffic = 'bulk';
  readonly peerId: string;
  readonly name: string;
  incarnation = 0;
  connected = false;
  readonly dormant = false;
  readonly losses = 0;
  /** The other end. */
  peer: SimLink | null = null;
  handler: Handler | null = null;
  /** Delayed frames, which arrive when `deliver` runs. Null if frames arrive in the next event loop iteration. */
  slow: (() => void)[] | null = null;
  maxRequests = 64;
  /** Request counts by type. */
  readonly sent = new Map<number, number>();
  protected readonly clock: Clock;
  private outstanding = new Set<Outstanding>();
  private readonly up = new Set<(incarnation: number) => void>();
  private readonly down = new Set<(incarnation: number, error: ArchipelagoError) => void>();
  private readonly writableAgain = new Set<() => void>();

  constructor(peerId: string, clock: Clock) {
    this.peerId = peerId;
    this.name = peerId;
    this.clock = clock;
  }

  get state(): LinkState {
    return { status: this.connected ? 'connected' : 'idle', error: null };
  }

  get writable(): boolean {
    return this.connected && this.outstanding.size < this.maxRequests;
  }

  get queuedBytes(): number {
    return 0;
  }

  get outstandingRequests(): number {
    return this.outstanding.size;
  }

  get outstandingBytes(): number {
    return [...this.outstanding].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  canRequest(): boolean {
    return this.writable;
  }

  /** Every response signals `onWritable`. */
  watchCredit(): void {}

  send(): boolean {
    return false;
  }

  flush(): void {}

  /** Delivers delayed frames. */
  deliver(count = Number.POSITIVE_INFINITY): void {
    for (let i = 0; i < count && this.slow !== null && this.slow.length > 0; i++) this.slow.shift()?.();
  }

  /** Sends a frame to the other end, in order. */
  protected carry(frame: () => void): void {
    const { incarnation } = this;
    const arrive = () => {
      if (this.connected && this.incarnation === incarnation) frame();
    };
    if (this.slow !== null) this.slow.push(arrive);
    else void nextTurn().then(arrive);
  }

  request(type: number, metadata: Uint8Array, payload: Uint8Array | null, completion: Completion): void {
    this.sent.set(type, (this.sent.get(type) ?? 0) + 1);
    if (!this.writable) {
      queueMicrotask(() => completion.failed(new ArchipelagoError('unavailable', `no connection to ${this.name}`)));
      return;
    }
    const entry = { completion, bytes: payload?.byteLength ?? 0 };
    this.outstanding.add(entry);
    const copy = payload?.slice() ?? NOTHING;
    const { peer } = this;
    const answer = (how: (completion: Completion) => void) => {
      peer?.carry(() => {
        if (!this.outstanding.delete(entry)) return;
        how(completion);
        for (const listener of [...this.writableAgain]) listener();
      });
    };
    const responder: Responder = {
      replyBytes: 1 << 25,
      reply: (status, replyMetadata, replyPayload = NOTHING, release) =>
        answer((to) => {
          const received = replyPayload.slice();
          release?.(replyPayload);
          to.replied(status, replyMetadata.slice(), received);
        }),
      fail: (error) => answer((to) => to.failed(error)),
    };
    this.carry(() => {
      try {
        const buffer = copy.byteLength > 0 ? peer?.handler?.payloadBuffer?.(type, copy.byteLength) : null;
        buffer?.set(copy);
        peer?.handler?.request(peer, type, metadata.slice(), buffer ?? copy, responder);
      } catch (error) {
        responder.fail(ArchipelagoError.from(error, 'handler'));
      }
    });
  }

  call(type: number, metadata: Uint8Array, payload: Uint8Array | null, { timeoutMs }: CallOptions): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const timer = this.clock.setTimer(timeoutMs, () =>
        reject(new ArchipelagoError('timeout', `no response from ${this.name}`)),
      );
      this.request(type, metadata, payload, {
        replied: (status, replyMetadata, replyPayload) => {
          timer.cancel();
          resolve({ status, metadata: replyMetadata, payload: replyPayload });
        },
        failed: (error) => {
          timer.cancel();
          reject(error);
        },
      });
    });
  }

  waitUp(timeoutMs: number): Promise<void> {
    if (this.connected) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const timer = this.clock.setTimer(timeoutMs, () =>
        reject(new ArchipelagoError('timeout', `no connection to ${this.name}`)),
      );
      const end = this.onUp(() => {
        end();
        timer.cancel();
        resolve();
      });
    });
  }

  async reach(): Promise<void> {
    if (!this.connected) throw new ArchipelagoError('unavailable', `no connection to ${this.name}`);
  }

  hold(): () => void {
    return () => undefined;
  }

  onUp(listener: (incarnation: number) => void): () => void {
    this.up.add(listener);
    return () => this.up.delete(listener);
  }

  onDown(listener: (incarnation: number, error: ArchipelagoError) => void): () => void {
    this.down.add(listener);
    return () => this.down.delete(listener);
  }

  onWritable(listener: () => void): () => void {
    this.writableAgain.add(listener);
    return () => this.writableAgain.delete(listener);
  }

  connect(): void {
    this.connected = true;
    this.incarnation++;
    for (const listener of [...this.up]) listener(this.incarnation);
  }

  /** Reports the loss of the connection at this end. */
  disconnect(): void {
    if (!this.connected) return;
    this.connected = false;
    this.slow &&= [];
    const error = new ArchipelagoError('timeout', `lost the connection to ${this.name}`);
    const lost = [...this.outstanding];
    this.outstanding = new Set();
    for (const { completion } of lost) completion.failed(error);
    for (const listener of [...this.down]) listener(this.incarnation, error);
  }
}
