/**
 * Finds the hidden large objects that have a segment. A segment keeps its name when its manifest moves, and the index
 * has no references from segments to manifests, so this scans the hidden paths of the account.
 */
import type { ObjectKey } from '../../core/keys.ts';
import { numberOf } from '../../core/versions.ts';
import { isHidden } from '../../sharing/readers.ts';
import type { ContainerName } from '../../sharing/records.ts';
import { inPages } from '../containers.ts';
import type { ObjectCore, RequestContext } from '../context.ts';
import { readSharedPaths } from '../shared-paths.ts';
import { scanVersions } from '../version-scans.ts';
import { EVERYTHING, prefixesIn } from './own-segments.ts';

export async function* findHiddenManifests(segment: RequestContext<ObjectKey>): AsyncGenerator<ObjectKey> {
  const { core, resource } = segment;
  const { account } = resource;
  const list = (query: typeof EVERYTHING) =>
    core.index.sharedContainers({ account, reader: null, linksOnly: false, query });
  for (const bucket of (await inPages(segment, EVERYTHING, list)).filter((row) => 'name' in row))
    for await (const key of scanHiddenManifests(core, { account, container: bucket.name })) {
      const manifest = await core.index.findVersion(key);
      const { prefixes = [] } = manifest === null ? {} : await prefixesIn(segment, resource.container, manifest);
      if (prefixes.some((prefix) => `${resource.name}\0`.startsWith(prefix)))
        yield { account, container: key.container, name: key.name };
    }
}

async function* scanHiddenManifests(core: ObjectCore, bucket: ContainerName) {
  const paths = await readSharedPaths(core, bucket);
  const hides = (name: string) => isHidden({ ...bucket, name, find: (path) => paths.get(path) });
  let scanned: string | undefined;
  for (const prefix of paths.keys().filter(hides)) {
    if (scanned !== undefined && prefix.startsWith(scanned)) continue;
    scanned = prefix;
    for await (const row of scanVersions(core, bucket, { prefix }))
      if (row.isLatest && (row.isDynamic || row.sloEtag !== undefined) && hides(row.name))
        yield { ...bucket, name: row.name, version: numberOf(row) };
  }
}
