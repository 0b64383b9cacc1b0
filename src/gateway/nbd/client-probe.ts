/**
 * Detects the death of a client while backpressure has paused its socket. The end of the stream is then queued behind
 * unread requests, and the client's delayed writes could overwrite those of its successor.
 *
 * An empty write fails on a Unix socket as soon as the client has closed it. Over TCP it fails only after the client's
 * kernel has answered data with a reset. If no reply was sent recently, a byte of the next one is that data, and the
 * client counts as connected once its kernel has acknowledged that byte.
 */
import { writeSync } from 'node:fs';
import type { Socket } from 'node:net';
import { type Clock, EMPTY, isSystemError } from '../../base/index.ts';
import { handleOf } from './adopt.ts';
import { inodeOf, readTcpTable } from './tcp-table.ts';

/** A probe takes up to three intervals, which must stay below the time that a token bucket saves. */
const INTERVAL_MS = 30;
/** The number of intervals for which a confirmation is valid. */
const VALID_INTERVALS = 4;

export interface ClientProbeOptions {
  readonly socket: Socket;
  readonly clock: Clock;
  /** Returns true while the socket is paused and requests are waiting. */
  readonly isNeeded: () => boolean;
  /** Returns false if no further byte of the next reply is known. */
  readonly sendByteAhead: () => boolean;
}

export class ClientProbe {
  private readonly options: ClientProbeOptions;
  /** Null for a Unix socket. */
  private readonly tcpInode: string | null;
  private readonly waiting: (() => void)[] = [];
  private isRunning = false;
  private unconfirmedIntervals = 0;
  /** The bytes that had been sent at the last check, and those that a confirmation has covered. */
  private sentBytes = 0;
  private confirmedBytes = 0;

  constructor(options: ClientProbeOptions) {
    this.options = options;
    this.tcpInode = options.socket.localPort === undefined ? null : inodeOf(handleOf(options.socket));
    // This listener follows that of the connection, so the requests are abandoned by then.
    options.socket.once('close', () => this.release());
  }

  /** Checks the client periodically, for as long as that is needed. */
  start(): void {
    if (this.isRunning) return;
    this.isRunning = true;
    this.options.clock.setTimer(INTERVAL_MS, () => void this.check());
  }

  /** Calls back once the client is known to be connected, the connection has closed, or no probe is possible. */
  confirm(callback: () => void): void {
    const { socket, sendByteAhead } = this.options;
    if (this.isInDoubt && (this.waiting.length > 0 || socket.destroyed || sendByteAhead())) this.waiting.push(callback);
    else callback();
  }

  private get isInDoubt(): boolean {
    return this.tcpInode !== null && this.unconfirmedIntervals >= VALID_INTERVALS;
  }

  private async check(): Promise<void> {
    const { socket, isNeeded } = this.options;
    const isConfirmed = this.sentBytes > this.confirmedBytes && !(await this.isProbeInFlight());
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
    if (isConfirmed) this.confirmedBytes = this.sentBytes;
    this.sentBytes = socket.bytesWritten;
    this.unconfirmedIntervals++;
    this.start();
    if (isConfirmed) this.release();
  }

  private async isProbeInFlight(): Promise<boolean> {
    // A stream of replies may always have data in flight, and draws a reset within one round trip.
    if (!this.isInDoubt || this.options.socket.bytesWritten > this.sentBytes) return false;
    const table = await readTcpTable();
    // A failed read confirms nothing.
    return table === null || table.get(this.tcpInode!)?.hasDataInFlight === true;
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
    return !isSystemError(error, 'EAGAIN');
  }
}
