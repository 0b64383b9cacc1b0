/**
 * The listening socket that all processes of the object gateway inherit. Unlike with SO_REUSEPORT, no other program can
 * join the port, and the connections in the backlog survive the crash of a process.
 */

import type { HostPort } from '../../daemon/config.ts';
import { type BoundSocket, bindPort } from '../../sockets/bound-socket.ts';
import { listenError } from '../../sockets/listeners.ts';

/** It is open only while a process uses it. Otherwise clients would wait in the backlog instead of failing over. */
export class GatewaySocket {
  /** Why the last attempt to bind has failed. */
  error: string | null = null;
  private readonly address: HostPort;
  private binding: Promise<BoundSocket> | null = null;
  private bound: BoundSocket | null = null;
  private users = 0;

  constructor(address: HostPort) {
    this.address = address;
  }

  get isOpen(): boolean {
    return this.bound !== null;
  }

  /** Returns the descriptor. After a success, the caller must call `release` once. */
  async acquire(): Promise<number> {
    this.users++;
    this.binding ??= bindPort(this.address);
    try {
      this.bound = await this.binding;
      this.error = null;
      return this.bound.fd;
    } catch (error) {
      this.release();
      const failure = listenError(error, this.address, 'objects.listen');
      this.error = failure.message;
      throw failure;
    }
  }

  release(): void {
    if (--this.users > 0) return;
    this.bound?.close();
    this.bound = null;
    this.binding = null;
  }
}
