/**
 * Connects the links to one peer, as its `LinkPolicy` requires. Only one attempt runs at a time, because libp2p would
 * give concurrent dials the same connection. If the peer does not respond for one link, its next link is dialled only
 * after a backoff. Each attempt uses one address and has the full timeout, so an address that drops packets costs one
 * timeout. The backoff starts when all addresses have failed.
 */
import { ArchipelagoError, type Clock, type Prng, type Timer } from '../base/index.ts';
import type { DialPacer } from './dial-pacer.ts';
import type { PeerLink } from './link.ts';
import type { LinkPolicy, Timing } from './types.ts';

/** A connection that lasted this long resets the backoff. A shorter one counts as another failure. */
const STABLE_MS = 2000;
/** A caller waits for the backoff of an on-demand link, so its maximum is shorter by this factor. */
const ON_DEMAND_BACKOFF_DIVISOR = 4;
/** After an attempt has timed out, a caller waits only for this share of the next one. */
const UNRESPONSIVE_PATIENCE = 1 / 6;

/** A dialer's view of its host. */
export interface DialerContext {
  readonly peerId: string;
  readonly clock: Clock;
  readonly timing: Timing;
  readonly random: Prng;
  readonly fallbackPacer: DialPacer;
  readonly retryPacer: DialPacer;
  /** Connects a link or throws. The signal enforces the timeout. */
  connect(link: PeerLink, address: string, signal: AbortSignal): Promise<void>;
}

interface Attempt {
  readonly link: PeerLink;
  readonly controller: AbortController;
  /** True if the attempt was aborted in favor of the peer's. */
  hasYielded: boolean;
}

export class Dialer {
  private addresses: string[] = [];
  private policy: LinkPolicy | null = null;
  private readonly links: readonly PeerLink[];
  private readonly context: DialerContext;
  private readonly hasLowerId: boolean;
  /** The index of the next address. It stays at the last working address until that fails. */
  private addressIndex = 0;
  /** The number of addresses that have failed since the last backoff. */
  private failed = 0;
  /** The last failure of an attempt or of a connection, unless a link has connected since. */
  private failure: { readonly atMs: number; readonly timedOut: boolean } | null = null;
  private readonly connectedAtMs = new Map<PeerLink, number>();
  /** True if all addresses have failed since the last connection. */
  private isRetrying = false;
  private backoffMs = 0;
  private timer: Timer | null = null;
  private attempt: Attempt | null = null;
  private stopped = false;

  constructor(peerId: string, links: readonly PeerLink[], context: DialerContext) {
    this.links = links;
    this.context = context;
    this.hasLowerId = context.peerId < peerId;
  }

  get isStanding(): boolean {
    return this.policy !== 'on-demand';
  }

  get hasFailedLately(): boolean {
    const { clock, timing } = this.context;
    return this.failure !== null && clock.nowMs() - this.failure.atMs < timing.idleMs;
  }

  /** How long a caller that must fail fast may wait for a connection. */
  get patienceMs(): number {
    if (this.addresses.length === 0 || this.policy === 'mutual' || (this.isStanding && this.failure !== null)) return 0;
    const isUnresponsive = this.hasFailedLately && this.failure?.timedOut;
    return isUnresponsive ? this.context.timing.connectTimeoutMs * UNRESPONSIVE_PATIENCE : Number.POSITIVE_INFINITY;
  }

  /** True if the peer should dial. This end then waits before each attempt, and leaves error reports to the peer. */
  private get isFallback(): boolean {
    return this.policy === 'accept' || (this.policy === 'mutual' && !this.hasLowerId);
  }

  /** A change of either starts over without a backoff. */
  configure(addresses: string[], policy: LinkPolicy): void {
    const hasMoved = addresses.join() !== this.addresses.join();
    if (!hasMoved && policy === this.policy) return;
    if (hasMoved) {
      this.addresses = addresses;
      this.addressIndex = 0;
      this.failed = 0;
      this.isRetrying = false;
    }
    if (hasMoved || !this.hasFailedLately) this.failure = null;
    this.policy = policy;
    this.backoffMs = 0;
    this.cancelPause();
    this.pauseThenDial(0);
  }

  /** Called when a link without a connection is needed. */
  demand(): void {
    // The peer's view may be too old to show that it should dial.
    if (this.policy === 'accept' && this.failure === null) this.cancelPause();
    else if (this.isStanding) return;
    this.dialNext();
  }

  connected(link: PeerLink): void {
    this.connectedAtMs.set(link, this.context.clock.nowMs());
    this.failure = null;
    this.isRetrying = false;
    if (!this.isStanding) this.cancelPause();
  }

  /** Called when a link to this peer has lost its connection. */
  lost(link: PeerLink): void {
    const { clock, timing } = this.context;
    this.failure = { atMs: clock.nowMs(), timedOut: false };
    if (clock.nowMs() - (this.connectedAtMs.get(link) ?? 0) < STABLE_MS) this.growBackoff();
    else this.backoffMs = timing.minBackoffMs;
    this.pauseThenDial(this.jittered(this.backoffMs));
  }

  /** Abandons the attempt for a link, because the peer's own attempt has been accepted. */
  yieldToPeer(link: PeerLink): void {
    if (this.attempt?.link !== link) return;
    this.attempt.hasYielded = true;
    this.attempt.controller.abort();
  }

  /** Called when an accepted attempt of the peer has failed. */
  resume(): void {
    this.pauseThenDial(0);
  }

  stop(): void {
    this.stopped = true;
    this.cancelPause();
    this.attempt?.controller.abort();
  }

  /** Dials a link that needs it, unless an attempt or a pause is in progress. */
  readonly dialNext = (): void => {
    if (this.stopped || this.attempt !== null || this.timer !== null || this.addresses.length === 0) return;
    const link = this.links.find((candidate) => candidate.needsDial);
    if (link === undefined) return;
    if (this.pacer?.take(this.dialNext) ?? true) void this.dial(link);
  };

  private get pacer(): DialPacer | null {
    if (this.policy === 'accept') return this.context.fallbackPacer;
    return this.isStanding && this.isRetrying ? this.context.retryPacer : null;
  }

  private async dial(link: PeerLink): Promise<void> {
    const attempt: Attempt = { link, controller: new AbortController(), hasYielded: false };
    this.attempt = attempt;
    const { addresses, context } = this;
    const { signal } = attempt.controller;
    const { connectTimeoutMs } = context.timing;
    const timer = context.clock.setTimer(connectTimeoutMs, () => attempt.controller.abort());
    if (!this.isFallback) link.setState({ status: 'connecting', error: null });
    let pauseMs = 0;
    try {
      await context.connect(link, addresses[this.addressIndex % addresses.length]!, signal);
      this.failed = 0;
    } catch (error) {
      if (!attempt.hasYielded && !this.stopped) {
        // The peer's other links wait for this one, so they share its error.
        const state = stateAfter(link, error, signal.aborted, connectTimeoutMs);
        if (!this.isFallback) for (const each of this.links) each.setState(state);
        // If the addresses have been replaced meanwhile, the new ones start without this failure.
        if (addresses === this.addresses) pauseMs = this.failedAt(error, signal.aborted);
      }
    } finally {
      timer.cancel();
      this.attempt = null;
    }
    if (pauseMs > 0) this.pauseThenDial(pauseMs);
    else this.dialNext();
  }

  /** Records a failed attempt and returns the delay before the next one. */
  private failedAt(error: unknown, timedOut: boolean): number {
    this.addressIndex++;
    this.failed++;
    if (this.failed < this.addresses.length) return 0;
    this.failed = 0;
    this.failure = { atMs: this.context.clock.nowMs(), timedOut };
    this.isRetrying = true;
    for (const link of this.links) link.dialFailed();
    this.growBackoff();
    const pauseMs = this.jittered(this.backoffMs);
    return error instanceof RefusedError ? Math.max(pauseMs, this.context.timing.refusedBackoffMs) : pauseMs;
  }

  private growBackoff(): void {
    const { minBackoffMs, maxBackoffMs } = this.context.timing;
    const limitMs = this.isStanding ? maxBackoffMs : maxBackoffMs / ON_DEMAND_BACKOFF_DIVISOR;
    this.backoffMs = Math.max(minBackoffMs, Math.min(this.backoffMs * 2, limitMs));
  }

  /** Spreads the attempts of the many peers that lose a voter at the same moment. */
  private jittered(delayMs: number): number {
    return delayMs * (1 - this.context.random.unit() / 2);
  }

  private cancelPause(): void {
    this.timer?.cancel();
    this.timer = null;
  }

  private pauseThenDial(atLeastMs: number): void {
    if (this.stopped || this.timer !== null) return;
    const pauseMs = Math.max(atLeastMs, this.isFallback ? this.context.timing.dialGraceMs : 0);
    if (pauseMs === 0) {
      this.dialNext();
      return;
    }
    this.timer = this.context.clock.setTimer(pauseMs, () => {
      this.timer = null;
      this.dialNext();
    });
  }
}

/** One side refused the handshake. */
export class RefusedError extends Error {
  override readonly name = 'RefusedError';
  readonly error: ArchipelagoError;

  constructor(error: ArchipelagoError) {
    super(error.message, { cause: error });
    this.error = error;
  }
}

function stateAfter(link: PeerLink, error: unknown, timedOut: boolean, timeoutMs: number): PeerLink['state'] {
  if (error instanceof RefusedError) return { status: 'refused', error: error.error };
  if (error instanceof ArchipelagoError) return { status: 'connecting', error };
  // libp2p may reject with the close event of a stream, which is no error.
  const { name, message = 'connection closed' } = error as Partial<Error>;
  if (timedOut) {
    return {
      status: 'connecting',
      error: new ArchipelagoError('unavailable', `${link.name} did not respond within ${timeoutMs} ms`, {
        cause: error,
      }),
    };
  }
  if (name === 'UnsupportedProtocolError') {
    const text = `the host at ${link.name}'s address serves another purpose`;
    return {
      status: 'connecting',
      error: new ArchipelagoError('unavailable', text, { cause: error, hint: 'check the addresses of the node' }),
    };
  }
  return {
    status: 'connecting',
    error: new ArchipelagoError('unavailable', `cannot connect to ${link.name}: ${message}`, { cause: error }),
  };
}
