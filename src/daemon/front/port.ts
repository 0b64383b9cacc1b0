/**
 * The IPC channel from a data process to its parent, the front. Client connections arrive from the front at startup,
 * and return to it at shutdown.
 */
import type { SendHandle } from 'node:child_process';
import type { SocketHandle } from '../../gateway/nbd/adopt.ts';
import { STORE_DESCRIPTOR_VARIABLE } from '../flags.ts';
import type { FromData, KeptClient, ToData } from './messages.ts';

export class FrontPort {
  /** See `store-descriptor.ts`. */
  readonly storeDescriptor = Number(process.env[STORE_DESCRIPTOR_VARIABLE]) || undefined;
  private readonly keeping = new Map<number, () => void>();
  private lastNumber = 0;
  private take: (client: KeptClient, handle: SocketHandle) => void = () => undefined;
  private fetched: () => void = () => undefined;
  /** The number of clients that this process has accepted from the front but does not serve yet. */
  private arriving = 0;
  private isClosed = false;
  private allServed: () => void = () => undefined;

  constructor() {
    process.on('message', (message, handle) => this.receive(message as ToData, handle as unknown as SocketHandle));
  }

  /** Takes all clients that the front holds, and resolves when they are served here. */
  fetch(take: (client: KeptClient, handle: SocketHandle) => void): Promise<void> {
    return new Promise((resolve) => {
      this.take = take;
      this.fetched = resolve;
      this.send({ fetch: true });
    });
  }

  /** Stops taking clients, and resolves when those already taken are served. The rest wait for the next process. */
  close(): Promise<void> {
    this.isClosed = true;
    return new Promise((resolve) => {
      this.allServed = resolve;
      if (this.arriving === 0) resolve();
    });
  }

  /** Passes a client to the front, and resolves when the front has it. */
  keep(client: KeptClient, handle: SocketHandle): Promise<void> {
    return new Promise((resolve) => {
      const keep = ++this.lastNumber;
      this.keeping.set(keep, resolve);
      this.send({ keep, client }, () => handle.close(), handle);
    });
  }

  /** Makes the front close its copy of the store descriptor, so that a stopped node does not prevent an unmount. */
  async releaseStore(): Promise<void> {
    if (this.storeDescriptor !== undefined) await new Promise<void>((sent) => this.send({ storeClosed: true }, sent));
  }

  private receive(message: ToData, handle: SocketHandle): void {
    if ('kept' in message) {
      this.keeping.get(message.kept)?.();
      this.keeping.delete(message.kept);
    } else if ('fetched' in message) {
      // This message follows those of the clients taken before.
      this.send({ taken: 0 }, this.fetched);
    } else if (this.isClosed) {
      handle.close();
    } else {
      this.arriving++;
      // The front must be notified to close its copy of the socket before the client is served. Otherwise the
      // connection would outlive a crash of this process.
      this.send({ taken: message.give }, () => {
        this.take(message.client, handle);
        this.arriving--;
        if (this.arriving === 0) this.allServed();
      });
    }
  }

  /** `sent` is called when the kernel has the message. */
  private send(message: FromData, sent: () => void = () => undefined, handle?: SocketHandle): void {
    process.send?.(message, handle as unknown as SendHandle, {}, sent);
  }
}
