import type { AdminClient, AdminRequest, RequestOptions } from './client.ts';

/** Returns a request function that locates its node on each call, and applies `options` to every request. */
export function lazyRequest(
  client: () => AdminClient | Promise<AdminClient>,
  options: RequestOptions = {},
): AdminRequest {
  return async (id, ...[input]) => (await client()).request(id, ...([input, options] as never));
}
