/**
 * The listening sockets that all processes of the object gateway inherit. Unlike with SO_REUSEPORT, no other program
 * can join a port, and the connections in the backlog survive the crash of a process.
 */

import type { HostPort } from '../../daemon/config.ts';
import { type BoundSocket, bindPort } from '../../sockets/bound-socket.ts';
import { listenError } from '../../sockets/listeners.ts';

/** It is open only while a process uses it. Otherwise clients would wait in the backlog instead of failing over. */
export class GatewaySocket {
  /** Why the last attempt to bind has failed. */
  error: string | null = null;
  /** Why the gateway runs without the files page. */
  pageError: string | null = null;
  private readonly objects: HostPort;
  private readonly files: HostPort | null;
  private binding: Promise<void> | null = null;
  private readonly bound: BoundSocket[] = [];
  private users = 0;

  constructor(objects: HostPort, files: HostPort | null = null) {
    this.objects = objects;
    this.files = files;
  }

  get isOpen(): boolean {
    return this.bound.length > 0;
  }

  /** Returns the gateway's descriptor, and any of the page. After a success, the caller must call `release` once. */
  async acquire(): Promise<number[]> {
    this.users++;
    this.binding ??= this.bind();
    try {
      await this.binding;
      return this.bound.map(({ fd }) => fd);
    } catch (error) {
      this.release();
      throw error;
    }
  }

  private async bind(): Promise<void> {
    this.pageError = null;
    try {
      this.bound.push(await bindPort(this.objects));
      this.error = null;
    } catch (error) {
      const failure = listenError(error, this.objects, 'objects.listen');
      this.error = failure.message;
      throw failure;
    }
    if (this.files === null) return;
    try {
      this.bound.push(await bindPort(this.files));
    } catch (error) {
      // S3 and Swift must not depend on the page.
      this.pageError = listenError(error, this.files, 'files.listen').message;
    }
  }

  release(): void {
    if (--this.users > 0) return;
    for (const socket of this.bound.splice(0)) socket.close();
    this.binding = null;
  }
}
