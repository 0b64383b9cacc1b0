import type { AdminClient, AdminRequest, RequestOptions } from './client.ts';

/** Returns a request function that locates its node on each call, and applies `defaults` to every request. */
export function lazyRequest(
  client: () => AdminClient | Promise<AdminClient>,
  defaults: RequestOptions = {},
): AdminRequest {
  return async (id, ...[input, options]) =>
    (await client()).request(id, ...([input, { ...defaults, ...options }] as never));
}
