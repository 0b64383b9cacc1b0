/** Client connections. At the limit, the longest idle connection is closed, so slow clients cannot lock others out. */
import type { Server } from 'node:http';
import type { Duplex } from 'node:stream';

/**
 * The requests in flight to one account may take at most this multiple of the connections that remain free: 7/8 of all,
 * for the first account.
 */
const MAX_SHARE_RATIO = 7;

export class Connections {
  private readonly limit: number;
  private readonly all = new Set<Duplex>();
  /** The connections without a request in flight, longest idle first. */
  private readonly idle = new Set<Duplex>();
  private readonly requestsByAccount = new Map<string, number>();

  /** `event` is the server's event for a connection that is ready for requests. */
  constructor(server: Server, event: 'connection' | 'secureConnection', limit: number) {
    this.limit = limit;
    server.on(event, (socket: Duplex) => this.add(socket));
  }

  get count(): number {
    return this.all.size;
  }

  requestsTo(account: string): number {
    return this.requestsByAccount.get(account) ?? 0;
  }

  private add(socket: Duplex): void {
    this.all.add(socket);
    this.idle.add(socket);
    socket.once('close', () => this.forget(socket));
    const [longest] = this.idle;
    if (this.all.size <= this.limit || longest === undefined) return;
    // Do not wait for its `close` event: more connections may arrive before that, and would evict it again.
    this.forget(longest);
    longest.destroy();
  }

  private forget(socket: Duplex): void {
    this.all.delete(socket);
    this.idle.delete(socket);
  }

  /**
   * Counts a request to an account until the returned function is called. Returns null if the account has its share of
   * the connections already.
   */
  admit(account: string): (() => void) | null {
    const count = this.requestsTo(account);
    // The connection of this request is not idle any more, and counts as free.
    const free = this.limit - (this.all.size - this.idle.size) + 1;
    if (count > 0 && count >= MAX_SHARE_RATIO * free) return null;
    this.requestsByAccount.set(account, count + 1);
    return () => {
      const left = this.requestsByAccount.get(account)! - 1;
      if (left === 0) this.requestsByAccount.delete(account);
      else this.requestsByAccount.set(account, left);
    };
  }

  markBusy(socket: Duplex): void {
    this.idle.delete(socket);
  }

  markIdle(socket: Duplex): void {
    if (this.all.has(socket)) this.idle.add(socket);
  }
}
