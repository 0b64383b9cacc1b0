/**
 * A slow or broken network link to an HTTP server on loopback. It forwards bytes and parses only request lines, so it
 * takes little CPU time from the programs under test. Clients must not pipeline their requests.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { AtEnd } from './ending.ts';

const HOST = '127.0.0.1';
const REQUEST_LINE = /^(GET|HEAD|PUT|POST|DELETE) (\S+) HTTP\/1\.1\r\n/;
const UNAVAILABLE = 'HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\nconnection: close\r\n\r\n';

/** What happens to a request: HTTP 503, a TCP reset, or no response. */
export type Outage = 'unavailable' | 'reset' | 'stall';

export class HttpLink {
  /** The round-trip time. Each request waits this long, and the first one of a connection twice as long. */
  latencyMs = 0;
  outage: Outage | null = null;
  /** `listings` and `failed` are included in `requests`. */
  readonly counts = { connections: 0, requests: 0, listings: 0, failed: 0, sentBytes: 0, receivedBytes: 0 };
  /** Called before `outage` applies to the request. */
  onRequest: ((method: string, path: string) => void) | null = null;
  private readonly server = createServer({ noDelay: true }, (client) => this.serve(client));
  private readonly clients = new Set<Socket>();
  private readonly upstreamPort: number;

  static async start(upstream: string, atEnd: AtEnd): Promise<HttpLink> {
    const link = new HttpLink(upstream);
    await once(link.server.listen(0, HOST), 'listening');
    atEnd(() => {
      link.server.close();
      for (const client of link.clients) client.destroy();
    });
    return link;
  }

  private constructor(upstream: string) {
    this.upstreamPort = Number(new URL(upstream).port);
  }

  get endpoint(): string {
    return `http://${HOST}:${(this.server.address() as AddressInfo).port}`;
  }

  private serve(client: Socket): void {
    const upstream = connect({ host: HOST, port: this.upstreamPort, noDelay: true });
    let roundTrips = 2;
    this.counts.connections++;
    this.clients.add(client);
    const forward = (data: Buffer) => (upstream.write(data) ? client.resume() : client.pause());
    client.on('data', (data: Buffer) => {
      this.counts.sentBytes += data.length;
      if (!this.countRequest(data)) return forward(data);
      if (this.outage !== null) return this.fail(client);
      if (this.latencyMs === 0) return forward(data);
      setTimeout(forward, roundTrips * this.latencyMs, data);
      roundTrips = 1;
      return client.pause();
    });
    client.on('error', () => upstream.destroy());
    client.on('close', () => {
      this.clients.delete(client);
      upstream.destroy();
    });
    upstream.on('data', ({ length }) => (this.counts.receivedBytes += length));
    upstream.on('drain', () => client.resume()).on('error', () => client.destroy());
    upstream.pipe(client);
  }

  /** Returns false if the data is not the start of a request. */
  private countRequest(data: Buffer): boolean {
    const [, method, path = ''] = REQUEST_LINE.exec(data.toString('latin1', 0, 4096)) ?? [];
    if (method === undefined) return false;
    this.counts.requests++;
    if (/[?&](list-type|versions)\b/.test(path)) this.counts.listings++;
    this.onRequest?.(method, path);
    return true;
  }

  private fail(client: Socket): void {
    this.counts.failed++;
    client.removeAllListeners('data').resume();
    if (this.outage === 'unavailable') client.end(UNAVAILABLE);
    if (this.outage === 'reset') client.resetAndDestroy();
  }
}
