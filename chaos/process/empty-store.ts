/** Checks that all space is freed after everything has been removed. */
import { silentLog } from '../../src/base/index.ts';
import { loadConfig } from '../../src/daemon/config.ts';
import { nodePaths } from '../../src/daemon/layout.ts';
import { openStore } from '../../src/daemon/open-store.ts';
import type { Cluster } from './cluster.ts';
import { ACCOUNT } from './file-service.ts';
import { eventually } from './wait.ts';

/** A new owner of the object index waits a minute for uploads that may be in progress. */
const COLLECTED_MS = 5 * 60_000;

/** Removes the account and all volumes and snapshots, and waits until none of their blocks is left. */
export async function emptyStore(cluster: Cluster): Promise<void> {
  const store = await openStore(loadConfig(nodePaths(cluster.directory, cluster.names[0]!).config), true, silentLog);
  const isEmpty = async () => {
    // Repeat the removal each time, because an old request may still be applied late.
    await cluster.cli(['account', 'rm', ACCOUNT, '--purge']);
    await removeVolumes(cluster);
    // A cycle may fail while the cluster recovers from its last fault.
    await cluster.cli(['gc', 'run', '--now']);
    for await (const blocks of store.list('object', () => true)) if (blocks.length > 0) return false;
    return true;
  };
  await eventually('no block is left in the store', isEmpty, COLLECTED_MS).finally(() => store.close());
}

async function removeVolumes(cluster: Cluster): Promise<void> {
  const volumes = await cluster.json<{ name: string }[]>('volume', 'ls');
  const [node] = cluster.names;
  for (const { name } of volumes)
    await cluster.admin(node!).call('DELETE', `/v1/volumes/${encodeURIComponent(name)}?ifExists=true`);
}
