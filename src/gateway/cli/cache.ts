/** `archipelago cache …`: the read caches on the nodes' local disks. */

import type { Command } from 'commander';
import type { Output } from '../../api/admin.ts';
import type { DiskCacheProbe, NodeProbes } from '../../api/probes.ts';
import { hitRatioText } from '../../api/text/disk-cache.ts';
import { table } from '../../terminal/output.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { visible } from '../../terminal/text.ts';
import { addGroup, addLeaf, type CliSession } from './leaf.ts';

type CacheRow = { node: string } & (DiskCacheProbe | { state: 'off' | 'unknown' });

const FIGURES = ['USED', 'SIZE', 'HITS NOW', 'SINCE START'];

export function addCacheCommands(program: Command, session: CliSession): void {
  const cache = addGroup(program, 'cache', "Show and empty the read caches on the nodes' local disks");
  addLeaf(cache, session, {
    usage: 'status',
    summary: 'Show the size and the hit ratio of the disk cache of each node',
    details:
      'The ratios cover the last few seconds, and the time since the start of the node. They count the reads that ' +
      'the memory cache did not serve. See docs/guides/disk-cache.md.',
    examples: ['cache status', 'cache status --json'],
    async run({ api }) {
      const rows = (await api('clusterStatus')).nodes.map(({ name, probes }) => cacheRow(name, probes));
      return { json: rows, text: statusText(rows) };
    },
  });
  addLeaf(cache, session, {
    usage: 'drop',
    summary: 'Empty the disk cache and the memory cache of every node',
    details:
      "Run it after you have changed block objects in the store, or to delete a tenant's data from the hosts. No " +
      'data is lost, but reads are slower until the caches have filled again. A node that is down empties its cache ' +
      'when it starts. The exit status is 1 if a node has not deleted its files within 5 s, as with a faulty disk.',
    examples: ['cache drop'],
    async run({ api }) {
      const view = await api('dropCaches');
      return { json: view, text: dropText(view), exitStatus: view.undeleted ? 1 : 0 };
    },
  });
}

function dropText({ pending, undeleted = [] }: Output<'dropCaches'>): string {
  if (pending.length + undeleted.length === 0) return 'Dropped the caches of all nodes.';
  const unconfirmed = ` Not confirmed by ${pending.join(', ')}: a node drops its caches when it returns.`;
  const files = undeleted.map(({ node, reason }) =>
    visible(`The disk of ${node} may still have cached data: ${reason}. The node keeps trying to delete it.`),
  );
  return [`Dropped the caches.${pending.length > 0 ? unconfirmed : ''}`, ...files].join('\n');
}

export function cacheRow(node: string, probes?: Pick<NodeProbes, 'diskCache' | 'objectIndex'> | null): CacheRow {
  // A data process serves before its first probe. That probe also reports the object index.
  const isProbed = (probes?.objectIndex.state ?? 'unknown') !== 'unknown';
  return { node, ...(probes?.diskCache ?? { state: isProbed ? 'off' : 'unknown' }) };
}

function statusText(rows: readonly CacheRow[]): string {
  if (rows.every(({ state }) => state === 'off'))
    return 'No node has a disk cache. With the store rados, set store.diskCache and store.diskCacheBytes in node.toml.';
  const cells = rows.map((row) => [row.node, row.state, ...('location' in row ? figuresOf(row) : Array(5).fill('-'))]);
  const problems = rows.flatMap((row) => ('error' in row ? visible(`${row.node}: ${row.error}`) : []));
  const lines = table(['NODE', 'STATE', ...FIGURES, 'DIRECTORY'], cells, FIGURES, ['DIRECTORY']);
  return [lines, ...(problems.length > 0 ? ['', ...problems] : [])].join('\n');
}

function figuresOf(cache: DiskCacheProbe): string[] {
  return [
    formatSize(cache.usedBytes),
    formatSize(cache.sizeBytes),
    hitRatioText(cache.hitsPerSecond, cache.missesPerSecond),
    hitRatioText(cache.hits, cache.misses),
    cache.location,
  ];
}
