/** Checks that all space is freed after everything has been removed. */
import { join } from 'node:path';
import { BLOCKS } from '../../src/blocker/file/layout.ts';
import type { Cluster } from './cluster.ts';
import { type FileService, requestObject } from './file-service.ts';
import { filesBelow } from './store-files.ts';
import { eventually } from './wait.ts';

const TIMEOUT_MS = 45_000;
/** A new owner of the object index waits a minute for uploads that may be in progress. */
const COLLECTED_MS = 5 * 60_000;

/** Removes all objects of a container and all volumes and snapshots, and waits until none of their blocks is left. */
export async function emptyStore(cluster: Cluster, service: FileService, container: string): Promise<void> {
  const blocks = join(cluster.directory, 'store', BLOCKS);
  const isEmpty = async () => {
    // Repeat the removal each time, because an old request may still be applied late.
    await removeFiles(service, container);
    await removeVolumes(cluster);
    // The request is refused while GC would have to wait.
    await cluster.cli(['gc', 'run', '--now']);
    return filesBelow(blocks).length === 0;
  };
  await eventually('no block is left in the store', isEmpty, COLLECTED_MS);
}

async function removeFiles(service: FileService, container: string): Promise<void> {
  const list = await requestObject(service, 0, container, { method: 'GET', timeoutMs: TIMEOUT_MS });
  if (typeof list === 'string') return;
  const names = list.body.toString().split('\n').filter(Boolean);
  for (const name of names)
    await requestObject(service, 0, `${container}/${encodeURIComponent(name)}`, {
      method: 'DELETE',
      timeoutMs: TIMEOUT_MS,
    });
}

async function removeVolumes(cluster: Cluster): Promise<void> {
  const volumes = await cluster.json<{ name: string }[]>('volume', 'ls');
  const [node] = cluster.names;
  for (const { name } of volumes)
    await cluster.admin(node!).call('DELETE', `/v1/volumes/${encodeURIComponent(name)}?ifExists=true`);
}
