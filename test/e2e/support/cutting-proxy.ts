/** A proxy for a Unix socket that can cut or silence its connections. */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { temporaryDirectory } from './clients.ts';
import { atTestEnd } from './processes.ts';

export interface CuttingProxy {
  readonly path: string;
  /** The first bytes that each open connection has sent. */
  openRequests(): string[];
  /** Closes all connections, and refuses new ones until `restore`. */
  cut(): void;
  restore(): void;
  /** Keeps the open connections open, but passes nothing on to their clients. */
  silence(): void;
}

export async function startCuttingProxy(target: string): Promise<CuttingProxy> {
  const path = join(temporaryDirectory(), 'proxy.sock');
  const links = new Set<{ client: Socket; upstream: Socket; request: string }>();
  let isCut = false;
  const server = createServer((client) => {
    if (isCut) return void client.destroy();
    const link = { client, upstream: connect(target), request: '' };
    const close = () => {
      links.delete(link);
      client.destroy();
      link.upstream.destroy();
    };
    links.add(link);
    client.once('data', (chunk) => (link.request = String(chunk)));
    client.on('error', close).on('close', close).pipe(link.upstream).on('error', close).pipe(client);
  });
  const cut = () => {
    isCut = true;
    for (const { client } of links) client.destroy();
  };
  await once(server.listen(path), 'listening');
  atTestEnd(() => {
    server.close();
    cut();
  });
  return {
    path,
    openRequests: () => [...links].map(({ request }) => request),
    cut,
    restore: () => (isCut = false),
    silence() {
      for (const { client, upstream } of links) upstream.unpipe(client);
    },
  };
}
