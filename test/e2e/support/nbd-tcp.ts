import { appendFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import type { Cluster } from './cluster.ts';

/** Restarts a node with an additional NBD listener on TCP, and returns the port. */
export async function serveTcp(cluster: Cluster, node: string): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  await cluster.terminate(node);
  appendFileSync(
    join(cluster.directory, node, 'node.toml'),
    `\n[nbd]\nlisten = "127.0.0.1:${port}"\ninsecure = true\n`,
  );
  await cluster.start(node);
  await cluster.ready();
  return port;
}
