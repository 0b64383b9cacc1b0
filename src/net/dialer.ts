/**
 * Keeps the links to one peer connected. One side dials; the other dials only after a grace period without a link. Only
 * one attempt runs at a time, because libp2p would give concurrent dials the same connection. If the peer does not
 * respond for one link, its next link is dialled only after a backoff. Each attempt uses one address and has the full
 * timeout, so an address that drops packets costs one timeout. The backoff starts when all addresses have failed.
 */
import { ArchipelagoError, type Clock, type Timer } from '../base/index.ts';
import type { PeerLink } from './link.ts';
import type { Timing } from './types.ts';

/** A connection that lasted this long resets the backoff. A shorter one counts as another failure. */
const STABLE_MS = 2000;

/** Connects a link or throws. The signal enforces the timeout. */
export type Connect = (link: PeerLink, address: string, signal: AbortSignal) => Promise<void>;

export class Dialer {
  private addresses: string[];
  private readonly links: readonly PeerLink[];
  private readonly connect: Connect;
  private readonly clock: Clock;
  private readonly timing: Timing;
  /** How long to wait for the peer to dial before each attempt. If non-zero, the peer reports connection errors. */
  private readonly dialGraceMs: number;
  /** The index of the next address. It stays at the last working address until that fails. */
  private addressIndex = 0;
  /** The number of addresses that have failed since the last backoff. */
  private failed = 0;
  private readonly connectedAtMs = new Map<PeerLink, number>();
  private backoffMs = 0;
  private timer: Timer | null = null;
  private attempt: AbortController | null = null;
  private stopped = false;

  constructor(
    links: readonly PeerLink[],
    addresses: string[],
    connect: Connect,
    clock: Clock,
    timing: Timing,
    dialGraceMs: number,
  ) {
    this.links = links;
    this.addresses = addresses;
    this.connect = connect;
    this.clock = clock;
    this.timing = timing;
    this.dialGraceMs = dialGraceMs;
    this.pauseThenDial(0);
  }

  /** Replaces the addresses. New ones are tried immediately. */
  setAddresses(addresses: string[]): void {
    if (addresses.join() === this.addresses.join()) return;
    this.addresses = addresses;
    this.addressIndex = 0;
    this.failed = 0;
    this.backoffMs = 0;
    this.timer?.cancel();
    this.timer = null;
    this.pauseThenDial(0);
  }

  /** Called when a link to this peer has lost its connection. */
  lost(link: PeerLink): void {
    const connectedAtMs = this.connectedAtMs.get(link);
    if (connectedAtMs === undefined || this.clock.nowMs() - connectedAtMs < STABLE_MS) this.growBackoff();
    else this.backoffMs = this.timing.minBackoffMs;
    this.pauseThenDial(this.backoffMs);
  }

  stop(): void {
    this.stopped = true;
    this.timer?.cancel();
    this.attempt?.abort();
  }

  private dialNext(): void {
    if (this.stopped || this.attempt !== null || this.timer !== null) return;
    const link = this.links.find((candidate) => !candidate.connected);
    if (link !== undefined && this.addresses.length > 0) void this.dial(link);
  }

  private async dial(link: PeerLink): Promise<void> {
    const attempt = new AbortController();
    this.attempt = attempt;
    const { addresses } = this;
    const { connectTimeoutMs } = this.timing;
    const timer = this.clock.setTimer(connectTimeoutMs, () => attempt.abort());
    if (this.dialGraceMs === 0) link.setState({ status: 'connecting', error: null });
    let pauseMs = 0;
    try {
      await this.connect(link, addresses[this.addressIndex % addresses.length]!, attempt.signal);
      this.connectedAtMs.set(link, this.clock.nowMs());
      this.failed = 0;
    } catch (error) {
      // If the addresses have been replaced meanwhile, the new ones start without this failure.
      if (addresses === this.addresses) pauseMs = this.failedAt(error);
      // The peer's other links wait for this one, so they share its error.
      const state = stateAfter(link, error, attempt.signal.aborted, connectTimeoutMs);
      if (!this.stopped && this.dialGraceMs === 0) for (const each of this.links) each.setState(state);
    } finally {
      timer.cancel();
      this.attempt = null;
    }
    if (pauseMs > 0) this.pauseThenDial(pauseMs);
    else this.dialNext();
  }

  /** Records a failed attempt and returns the delay before the next one. */
  private failedAt(error: unknown): number {
    this.addressIndex++;
    this.failed++;
    if (this.failed < this.addresses.length) return 0;
    this.failed = 0;
    this.growBackoff();
    return error instanceof RefusedError ? Math.max(this.backoffMs, this.timing.refusedBackoffMs) : this.backoffMs;
  }

  private growBackoff(): void {
    const { minBackoffMs, maxBackoffMs } = this.timing;
    this.backoffMs = Math.min(Math.max(minBackoffMs, this.backoffMs * 2), maxBackoffMs);
  }

  private pauseThenDial(atLeastMs: number): void {
    if (this.stopped || this.timer !== null) return;
    const pauseMs = Math.max(atLeastMs, this.dialGraceMs);
    if (pauseMs === 0) {
      this.dialNext();
      return;
    }
    this.timer = this.clock.setTimer(pauseMs, () => {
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
  const { name, message } = error as Error;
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
