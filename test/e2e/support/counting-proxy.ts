/** A loopback TCP proxy that counts the bytes on the wire. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { atTestEnd } from './processes.ts';

export interface CountingProxy {
  /** The target's URL with the proxy's address. */
  readonly url: string;
  /** The total of both directions. */
  bytes: number;
  /** Called after each chunk. */
  onData: ((chunk: Buffer) => void) | null;
}

export async function startCountingProxy(target: string): Promise<CountingProxy> {
  const url = new URL(target);
  const address = { host: url.hostname, port: Number(url.port) };
  const sockets = new Set<Socket>();
  const forward = (from: Socket, to: Socket) => {
    sockets.add(from);
    from.on('data', (chunk: Buffer) => {
      proxy.bytes += chunk.length;
      proxy.onData?.(chunk);
    });
    from.on('error', () => to.destroy()).on('close', () => sockets.delete(from));
    from.pipe(to);
  };
  const server = createServer((client) => {
    const upstream = connect(address);
    forward(client, upstream);
    forward(upstream, client);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  atTestEnd(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  url.host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const proxy: CountingProxy = { url: url.href, bytes: 0, onData: null };
  return proxy;
}
