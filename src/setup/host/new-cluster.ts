/** The steps after the first start of a cluster's first node. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { AdminClient } from '../../api/client/client.ts';
import { type Clock, writeAtomically } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';

/**
 * A marker file that exists until the cluster is at the newest feature level. Without it, a repeated setup would finish
 * a later upgrade unintentionally.
 */
export const UNFINISHED_FILE = 'init-unfinished';
const TRASH_RETENTION_HOURS = 24;

export const markUnfinished = (directory: string) => writeAtomically(join(directory, UNFINISHED_FILE), '');
export const isUnfinished = (directory: string) => existsSync(join(directory, UNFINISHED_FILE));

/** Completes the setup. The node raises the feature level by itself, unless it was restarted before it could. */
export async function finishNewCluster({ http, dataDirectory }: NodeConfig, clock: Clock): Promise<void> {
  const client = new AdminClient(http.socket, clock);
  const { level, latestLevel, nodes, trash } = await client.request('clusterStatus');
  if (level < latestLevel && nodes.length === 1) await client.request('finishUpgrade');
  // An operator may have set another retention since an interrupted run.
  if (trash === undefined)
    await client.request('setTrashRetention', { body: { retentionMs: TRASH_RETENTION_HOURS * 3_600_000 } });
  rmSync(join(dataDirectory, UNFINISHED_FILE));
}
