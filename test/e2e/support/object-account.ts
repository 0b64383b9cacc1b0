/** An account with the container `box`, at the first node of a cluster. */
import { randomBytes } from 'node:crypto';
import { expect } from 'vitest';
import type { Cluster } from './cluster.ts';
import { isGatewayUp } from './object-clients.ts';
import { eventually } from './wait.ts';

export async function objectAccount(cluster: Cluster) {
  const { key, authUrl } = await cluster.json<{ key: string; authUrl: string }>('account', 'create', 'demo');
  const started = () => eventually('the object gateway runs', () => isGatewayUp(authUrl));
  await started();
  const session = (await fetch(authUrl, { headers: { 'x-auth-user': 'demo:admin', 'x-auth-key': key } })).headers;
  const request = (
    method: string,
    path: string,
    body?: Uint8Array<ArrayBuffer>,
    headers: Record<string, string> = {},
  ) =>
    fetch(`${session.get('x-storage-url')}/${path}`, {
      method,
      body: body ?? null,
      headers: { ...headers, 'x-auth-token': session.get('x-auth-token') ?? '' },
    });
  const status = async (...args: Parameters<typeof request>) => {
    const response = await request(...args);
    const text = await response.text();
    if (response.status === 507) expect(text).toBe('The store has no free space.\n');
    return response.status;
  };
  expect(await status('PUT', 'box')).toBe(201);
  return {
    status,
    /** Waits for a gateway that is starting. */
    async read(path: string): Promise<Uint8Array> {
      await started();
      const response = await request('GET', path);
      expect(response.status).toBe(200);
      return response.bytes();
    },
    /** Uploads `box/PREFIX-0` and so on until one gets 507. Returns how many were stored. */
    async fill(prefix: string, body?: Uint8Array<ArrayBuffer>, headers?: Record<string, string>): Promise<number> {
      for (let count = 0; ; count++) {
        // Only the first upload has the body itself: the others must not be deduplicated.
        const content = body && count > 0 ? randomBytes(body.byteLength) : body;
        const result = await status('PUT', `box/${prefix}-${count}`, content, headers);
        if (result === 507) return count;
        expect(result).toBe(201);
      }
    },
  };
}
