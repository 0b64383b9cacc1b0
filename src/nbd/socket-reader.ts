/**
 * Reads exact byte counts from a socket, one read at a time. Data that has not been requested stays in the socket,
 * which applies backpressure to the sender. The socket reads into one buffer, from which bytes are copied to their
 * destination.
 */
import { connect, type NetConnectOpts, type Socket } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import { ArchipelagoError, EMPTY } from '../base/index.ts';

const BUFFER_BYTES = 512 * 1024;
export const TLS_HINT =
  'use nbds://HOST/NAME?tls-certificates=DIR, with ca-cert.pem, client-cert.pem and client-key.pem in DIR';

interface PendingRead {
  readonly target: Uint8Array;
  filled: number;
  readonly resolve: () => void;
  readonly reject: (error: ArchipelagoError) => void;
}

export class SocketReader {
  /** `startTls` replaces it. */
  socket: Socket;
  private readonly where: string;
  /** Bytes that have been received but not yet requested. */
  private waiting: Uint8Array = EMPTY;
  private pending: PendingRead | null = null;
  private broken: ArchipelagoError | null = null;

  /** Connects. `where` names the other end in errors. */
  constructor(target: NetConnectOpts, where: string) {
    this.where = where;
    const onread = {
      buffer: Buffer.allocUnsafeSlow(BUFFER_BYTES),
      callback: (length: number, buffer: Uint8Array) => this.take(buffer.subarray(0, length)),
    };
    this.socket = connect({ ...target, onread });
    this.socket.on('error', (error) => this.fail(this.failure(error)));
    this.socket.on('close', () => this.fail(new ArchipelagoError('unavailable', `${where} closed the connection`)));
  }

  /** Resolves when the TLS handshake has verified the server. */
  async startTls(options: ConnectionOptions): Promise<void> {
    // These bytes would pass for authenticated ones.
    if (this.waiting.length > 0) throw new ArchipelagoError('io-error', `${this.where} sent data behind STARTTLS`);
    if (this.broken !== null) throw this.broken;
    const socket = process.getBuiltinModule('node:tls').connect({ ...options, socket: this.socket });
    this.socket = socket;
    socket.on('error', (error) => this.fail(this.failure(error)));
    socket.on('data', (bytes: Buffer) => this.take(bytes) || socket.pause());
    await new Promise<void>((resolve, reject) => {
      this.pending = { target: EMPTY, filled: 0, resolve, reject };
      socket.once('secureConnect', () => this.take(EMPTY));
    });
  }

  async read(length: number): Promise<Buffer> {
    const bytes = Buffer.allocUnsafe(length);
    await this.readInto(bytes);
    return bytes;
  }

  readInto(target: Uint8Array): Promise<void> | void {
    const filled = this.fill(target, 0);
    if (filled === target.length) return;
    if (this.broken !== null) return Promise.reject(this.broken);
    return new Promise((resolve, reject) => {
      this.pending = { target, filled, resolve, reject };
      this.socket.resume();
    });
  }

  /** Returns false if unrequested bytes remain: the buffer must not be overwritten until they have been read. */
  private take(bytes: Uint8Array): boolean {
    this.waiting = bytes;
    const { pending } = this;
    if (pending !== null) {
      pending.filled = this.fill(pending.target, pending.filled);
      if (pending.filled === pending.target.length) {
        this.pending = null;
        pending.resolve();
      }
    }
    return this.waiting.length === 0;
  }

  private fill(target: Uint8Array, filled: number): number {
    const length = Math.min(this.waiting.length, target.length - filled);
    if (length > 0) {
      target.set(this.waiting.subarray(0, length), filled);
      this.waiting = this.waiting.subarray(length);
    }
    return filled + length;
  }

  private fail(error: ArchipelagoError): void {
    this.broken ??= error;
    this.pending?.reject(this.broken);
    this.pending = null;
  }

  private failure(error: NodeJS.ErrnoException & { reason?: string }): ArchipelagoError {
    if (error instanceof ArchipelagoError) return error;
    if (/CERT|CRL|UNABLE_TO|_ALERT_/.test(error.code ?? ''))
      return new ArchipelagoError('forbidden', `TLS with ${this.where} failed: ${error.reason ?? error.message}`, {
        cause: error,
        hint: TLS_HINT,
      });
    return new ArchipelagoError('unavailable', `the connection to ${this.where} broke: ${error.message}`, {
      cause: error,
    });
  }
}
