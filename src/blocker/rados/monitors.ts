/** Read-only commands to Ceph's monitors. Each times out after 10 seconds. */
import type { RadosClient } from './client.ts';
import { radosError } from './errors.ts';

export async function monitorCommand<Reply>(
  client: RadosClient,
  request: Readonly<Record<string, string | number | readonly string[]>>,
): Promise<Reply> {
  const json = JSON.stringify({ format: 'json', ...request });
  const { result, text } = await client.call('monitors', (cluster, slot, binding) =>
    binding.monitorCommand(cluster, slot, json),
  );
  if (result < 0) throw radosError(result, `the command '${request['prefix']}' to Ceph's monitors`);
  return JSON.parse(text) as Reply;
}

export async function countOsds(client: RadosClient): Promise<number> {
  return (await monitorCommand<{ num_osds: number }>(client, { prefix: 'osd stat' })).num_osds;
}
