/** A Pithos client of a real object gateway. */
import { blocksOf, hashmapOf } from '../../gateway/swift/pithos.ts';
import type { Cluster } from './cluster.ts';
import { isGatewayUp } from './object-clients.ts';
import { eventually } from './wait.ts';

/** Creates the user `ACCOUNT:USER`, who uses the gateway of `node`. Paths begin with the account. */
export async function pithosUser(cluster: Cluster, node: string, user: string, ...flags: string[]) {
  const [account = '', name = ''] = user.split(':');
  const create = ['account', 'create', account, '--user', name, ...flags];
  const { key, authUrl } = await cluster.jsonVia<{ key: string; authUrl: string }>(node, ...create);
  await eventually('the object gateway runs', () => isGatewayUp(authUrl));
  const session = await fetch(authUrl, { headers: { 'x-auth-user': user, 'x-auth-key': key } });
  const request = (method: string, path: string, headers: Record<string, string> = {}, body?: string | Buffer) =>
    fetch(new URL(`/v1/AUTH_${path}`, authUrl), {
      method,
      headers: { ...headers, 'x-auth-token': session.headers.get('x-auth-token') ?? '' },
      body: typeof body === 'object' ? Uint8Array.from(body) : (body ?? null),
    });
  /** Returns the missing hashes of a 409, and otherwise the status. */
  const putHashmap = async (path: string, content: Buffer) => {
    const response = await request('PUT', `${path}?hashmap&format=json`, {}, JSON.stringify(hashmapOf(content)));
    return response.status === 409 ? ((await response.json()) as string[]) : response.status;
  };
  const post = async (content: Buffer) => {
    for (const block of blocksOf(content))
      await request('POST', `${account}/any?update`, { 'content-type': 'application/octet-stream' }, block);
  };
  const read = async (path: string) => Buffer.from(await (await request('GET', path)).arrayBuffer());
  return { key, authUrl, request, putHashmap, post, read };
}
