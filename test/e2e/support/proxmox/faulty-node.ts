/** A proxy of a node's admin socket, which fails chosen requests. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { atTestEnd } from '../processes.ts';
import type { ProxmoxHost } from './host.ts';

/** `lose`, `truncate` and `time-out` happen after the node has executed the request. */
export type Fault = 'refuse' | 'lose' | 'truncate' | 'time-out' | 'stall';

const TIMEOUT = 'HTTP/1.1 504 Timeout\r\n\r\n{"error":{"code":"timeout","message":"the owner has failed"}}';

export interface FaultyNode {
  /** The request lines so far. */
  readonly requests: string[];
  faultOf: (request: string) => Fault | null;
}

/** Puts the proxy between a host and its node. */
export async function interpose(host: ProxmoxHost): Promise<FaultyNode> {
  const [target, path] = [String(host.config['archipelago-socket']), join(host.directory, 'proxy.sock')];
  const node: FaultyNode = { requests: [], faultOf: () => null };
  const server = createServer((client) => {
    client.on('error', () => undefined);
    client.once('data', async (request) => {
      node.requests.push(String(request).split(' HTTP/')[0]!);
      const fault = node.faultOf(node.requests.at(-1)!);
      if (fault === 'stall') return;
      if (fault === 'refuse') return void client.destroy();
      const upstream = connect(target).on('error', () => client.destroy());
      upstream.write(request);
      if (fault === null) return void client.pipe(upstream).pipe(client);
      const response = Buffer.concat(await upstream.toArray());
      client.end(fault === 'time-out' ? TIMEOUT : response.subarray(0, fault === 'lose' ? 0 : -2));
    });
  });
  await once(server.listen(path), 'listening');
  atTestEnd(() => void server.close());
  host.config['archipelago-socket'] = path;
  return node;
}
