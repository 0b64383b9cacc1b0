/** Whether all room comes back once everything was removed. */
import { join } from 'node:path';
import { BLOCKS } from '../../src/blocker/file/layout.ts';
import type { Cluster } from './cluster.ts';
import { askFor, type FileService } from './file-service.ts';
import { filesBelow } from './store-files.ts';
import { eventually } from './wait.ts';

const TIMEOUT_MS = 45_000;
/** A new owner of the names waits a minute for those who may be storing something. */
const COLLECTED_MS = 5 * 60_000;

/** Removes all files of a container, and all volumes and snapshots, and waits until no block is left of any of them. */
export async function emptyStore(cluster: Cluster, service: FileService, container: string): Promise<void> {
  const blocks = join(cluster.directory, 'store', BLOCKS);
  const isEmpty = async () => {
    // Each time, for what was asked for long ago may be done late.
    await removeFiles(service, container);
    await removeVolumes(cluster);
    // It refuses as long as it would have to wait.
    await cluster.cli(['gc', 'run', '--now']);
    return filesBelow(blocks).length === 0;
  };
  await eventually('no block is left in the store', isEmpty, COLLECTED_MS);
}

async function removeFiles(service: FileService, container: string): Promise<void> {
  const list = await askFor(service, 0, container, { method: 'GET', timeoutMs: TIMEOUT_MS });
  if (typeof list === 'string') return;
  const names = list.body.toString().split('\n').filter(Boolean);
  for (const name of names)
    await askFor(service, 0, `${container}/${encodeURIComponent(name)}`, { method: 'DELETE', timeoutMs: TIMEOUT_MS });
}

async function removeVolumes(cluster: Cluster): Promise<void> {
  const volumes = await cluster.json<{ name: string }[]>('volume', 'ls');
  const [node] = cluster.names;
  for (const { name } of volumes)
    await cluster.admin(node!).call('DELETE', `/v1/volumes/${encodeURIComponent(name)}?ifExists=true`);
}
