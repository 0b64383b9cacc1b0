/** Reads shares for the gateway's own decisions. Nothing here is authorized, so no path must reach the client. */
import { type ListedPath, PATHS_AT_ONCE } from '../sharing/calls.ts';
import type { ContainerName } from '../sharing/records.ts';
import type { ObjectCore } from './context.ts';

/** Returns the shared paths that begin with the prefix, in key order. */
export async function readSharedPaths({ index }: ObjectCore, { account, container }: ContainerName, prefix = '') {
  const paths = new Map<string, ListedPath>();
  const query = { prefix, marker: '', limit: PATHS_AT_ONCE, delimiter: '', endMarker: '', reverse: false };
  for (;;) {
    const rows = await index.sharedPaths({ account, container, reader: null, linksOnly: false, query });
    for (const row of rows.filter((each) => 'name' in each)) {
      paths.set(row.name, row);
      query.marker = row.name;
    }
    if (rows.length < PATHS_AT_ONCE) return paths;
  }
}
