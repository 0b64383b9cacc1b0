/**
 * Detects the death of a client while backpressure has paused its socket. The end of the stream is then queued behind
 * unread requests, and the client's delayed writes could overwrite those of its successor.
 *
 * An empty write fails on a Unix socket as soon as the client has closed it. Over TCP it fails only after the client's
 * kernel has answered data with a reset. If no reply was sent recently, the first byte of the next one is that data.
 */
import { writeSync } from 'node:fs';
import type { Socket } from 'node:net';
import { type Clock, EMPTY } from '../../base/index.ts';
import { handleOf } from './adopt.ts';

/** A reset has at least this long to arrive. Two intervals must stay below the time that a token bucket saves. */
const INTERVAL_MS = 30;
/** The number of intervals for which a confirmation is valid. */
const VALID_INTERVALS = 4;

export interface ClientProbeOptions {
  readonly socket: Socket;
  readonly clock: Clock;
  /** Returns true while the socket is paused and requests are waiting. */
  readonly isNeeded: () => boolean;
  readonly sendByteAhead: () => void;
}

export class ClientProbe {
  private readonly options: ClientProbeOptions;
  private readonly isTcp: boolean;
  private readonly waiting: (() => void)[] = [];
  private isRunning = false;
  private unconfirmedIntervals = 0;
  /** The bytes that had been sent at the last check, and at the one before it. */
  private sentBytes = 0;
  private confirmedBytes = 0;

  constructor(options: ClientProbeOptions) {
    this.options = options;
    this.isTcp = options.socket.localPort !== undefined;
    // This listener follows that of the connection, so the requests are abandoned by then.
    options.socket.once('close', () => this.release());
  }

  /** Checks the client periodically, for as long as that is needed. */
  start(): void {
    if (this.isRunning) return;
    this.isRunning = true;
    this.options.clock.setTimer(INTERVAL_MS, () => this.check());
  }

  /** Calls back once the client is known to be connected, or the connection has closed. */
  confirm(callback: () => void): void {
    if (!this.isTcp || this.unconfirmedIntervals < VALID_INTERVALS) {
      callback();
      return;
    }
    this.waiting.push(callback);
    this.options.sendByteAhead();
  }

  private check(): void {
    const { socket, isNeeded } = this.options;
    this.isRunning = false;
    if (socket.destroyed) return;
    if (!isNeeded() && this.waiting.length === 0) {
      this.unconfirmedIntervals = 0;
      return;
    }
    if (isReset(socket)) {
      socket.destroy();
      // The requests count as abandoned only after the `close` event.
      this.unconfirmedIntervals = VALID_INTERVALS;
      return;
    }
    const isConfirmed = this.sentBytes > this.confirmedBytes;
    this.confirmedBytes = this.sentBytes;
    this.sentBytes = socket.bytesWritten;
    this.unconfirmedIntervals++;
    this.start();
    if (isConfirmed) this.release();
  }

  private release(): void {
    this.unconfirmedIntervals = 0;
    for (const callback of this.waiting.splice(0)) callback();
  }
}

/** Writes to the descriptor, because a TLS socket hides the error of an empty write. */
function isReset(socket: Socket): boolean {
  const descriptor = handleOf(socket)?.fd;
  try {
    if (descriptor !== undefined) writeSync(descriptor, EMPTY);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'EAGAIN';
  }
}
