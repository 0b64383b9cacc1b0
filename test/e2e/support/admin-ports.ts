/** The admin API of a local cluster on TCP, without a token file. */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { loadConfig } from '../../../src/daemon/config.ts';
import { ask } from '../../gateway/admin/serve.ts';
import type { Cluster } from './cluster.ts';

/** Restarts the cluster with `http.listen` on each node, and returns a function that sends one request with a token. */
export async function openAdminPorts(cluster: Cluster) {
  const { names } = cluster;
  await cluster.down();
  const urls = new Map<string, string>();
  for (const [place, name] of names.entries()) {
    const file = join(cluster.directory, name, 'node.toml');
    // The cluster has its own loopback address, and its ports begin at 20000.
    const address = `${loadConfig(file).objects!.host}:${19_990 + place}`;
    appendFileSync(file, `\n[http]\nlisten = "${address}"\n`);
    urls.set(name, `http://${address}`);
  }
  await cluster.up();
  return (node: string, token: string, route: string, body?: unknown) => {
    const [method, path] = route.split(' ') as [string, string];
    return ask(urls.get(node)!, method, path, body, { authorization: `Bearer ${token}` });
  };
}

export async function createToken(cluster: Cluster, name: string, role: string): Promise<string> {
  const body = { name, role };
  return (await cluster.admin('n1').call<{ token: string }>('POST', '/v1/tokens', body)).token;
}
