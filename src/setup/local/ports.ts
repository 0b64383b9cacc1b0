/** Picks addresses for the nodes of one host. They are chosen once and stored in node.toml. */
import { randomInt } from 'node:crypto';
import { createServer } from 'node:net';
import { isSystemError } from '../../base/index.ts';
import type { HostPort, NodeConfig } from '../../daemon/config.ts';

/** Below the ephemeral port range, so that no outgoing connection occupies a node's port when the node restarts. */
const FIRST_PORT = 20_000;
const LAST_PORT = 32_767;
const MAX_TRIES = 1_000;

/**
 * Returns a random loopback address for one cluster; Linux routes all of 127.0.0.0/8. A stopped cluster then finds its
 * ports free when it restarts, even if other clusters were created meanwhile.
 */
export function ownLoopback(): string {
  return `127.${randomInt(1, 255)}.${randomInt(1, 255)}.${randomInt(1, 255)}`;
}

export async function freePorts(count: number, host: string): Promise<number[]> {
  const found = new Set<number>();
  for (let tries = 0; found.size < count; tries++) {
    if (tries === MAX_TRIES)
      throw new Error(`cannot find ${count} free ports from ${FIRST_PORT} to ${LAST_PORT} on ${host}`);
    const port = randomInt(FIRST_PORT, LAST_PORT + 1);
    if (await isFree(host, port)) found.add(port);
  }
  return [...found];
}

/** Returns the TCP ports of a node, each with its key in node.toml. */
export function listeners(config: NodeConfig): (HostPort & { key: string })[] {
  const places = {
    listen: multiaddrPort(config.listen),
    dataListen: multiaddrPort(config.dataListen),
    'nbd.listen': config.nbd.listen,
    'http.listen': config.http.listen,
    'objects.listen': config.objects,
    'files.listen': config.files,
  };
  return Object.entries(places).flatMap(([key, place]) =>
    place === null ? [] : [{ key, host: place.host, port: place.port }],
  );
}

/** Returns null for host names, which the daemon resolves itself. */
function multiaddrPort(address: string): HostPort | null {
  const [, kind, host, , port] = address.split('/');
  return kind === 'ip4' || kind === 'ip6' ? { host: host!, port: Number(port) } : null;
}

export function isFree(host: string, port: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => {
      if (isSystemError(error, 'EADDRINUSE')) resolve(false);
      else reject(error);
    });
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(true)));
  });
}
