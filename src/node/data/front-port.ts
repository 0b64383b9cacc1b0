/**
 * A data process's way to its parent, the front of the node: clients come from there, and go there when this process
 * has to end.
 */
import type { SendHandle } from 'node:child_process';
import type { SocketHandle } from '../../gateway/nbd/adopt.ts';
import type { FromData, KeptClient, ToData } from '../front/messages.ts';

export class FrontPort {
  private readonly keeping = new Map<number, () => void>();
  private lastNumber = 0;
  private take: (client: KeptClient, handle: SocketHandle) => void = () => undefined;
  private fetched: () => void = () => undefined;
  /** Clients that are this process's from now on, and are not served yet. */
  private arriving = 0;
  private isClosed = false;
  private allServed: () => void = () => undefined;

  constructor() {
    process.on('message', (message, handle) => this.receive(message as ToData, handle as unknown as SocketHandle));
  }

  /** Takes every client that waits there; resolves when they are served here. */
  fetch(take: (client: KeptClient, handle: SocketHandle) => void): Promise<void> {
    return new Promise((resolve) => {
      this.take = take;
      this.fetched = resolve;
      this.send({ fetch: true });
    });
  }

  /** Takes nobody any more; resolves when everybody is served who was taken. The others wait for the next process. */
  close(): Promise<void> {
    this.isClosed = true;
    return new Promise((resolve) => {
      this.allServed = resolve;
      if (this.arriving === 0) resolve();
    });
  }

  /** Resolves when the front has the client. */
  keep(client: KeptClient, handle: SocketHandle): Promise<void> {
    return new Promise((resolve) => {
      const keep = ++this.lastNumber;
      this.keeping.set(keep, resolve);
      this.send({ keep, client }, () => handle.close(), handle);
    });
  }

  private receive(message: ToData, handle: SocketHandle): void {
    if ('kept' in message) {
      this.keeping.get(message.kept)?.();
      this.keeping.delete(message.kept);
    } else if ('fetched' in message) {
      // Behind what was taken before.
      this.send({ taken: 0 }, this.fetched);
    } else if (this.isClosed) {
      handle.close();
    } else {
      this.arriving++;
      // Not served before the front knows that the socket is nobody else's: if this process died, its end would not be
      // the connection's.
      this.send({ taken: message.give }, () => {
        this.take(message.client, handle);
        this.arriving--;
        if (this.arriving === 0) this.allServed();
      });
    }
  }

  /** `sent`: the kernel has it. */
  private send(message: FromData, sent: () => void = () => undefined, handle?: SocketHandle): void {
    process.send?.(message, handle as unknown as SendHandle, {}, sent);
  }
}
