/** Fetches a list of volumes in pages, so that the node gathers the statistics of only one page at a time. */
import type { VolumeView } from '../admin.ts';
import type { Input } from '../handlers.ts';
import type { AdminRequest } from './client.ts';

/** The largest page that a node serves. */
export const PAGE_VOLUMES = 1000;

export async function listInPages(api: AdminRequest, query: Input<'listVolumes'>['query']): Promise<VolumeView[]> {
  const volumes: VolumeView[] = [];
  for (;;) {
    const after = volumes.at(-1)?.name ?? query?.after;
    const page = await api('listVolumes', { query: { ...query, limit: PAGE_VOLUMES, after } });
    volumes.push(...page);
    if (page.length < PAGE_VOLUMES) return volumes;
  }
}
