/** The label of a base snapshot, which is also the cluster's record of a volume's last backup. */
import { ArchipelagoError } from '../base/index.ts';
import type { ClusterContext } from './context.ts';
import { sha256 } from './target/format.ts';
import type { Target } from './target/target.ts';

const BASE_LABEL = 'archipelago/backup-base.';
const TIMEOUT_MS = 5000;

export async function targetKeyOf(target: Target): Promise<string> {
  return sha256(await target.canonicalName()).slice(0, 16);
}

/**
 * Removes the labels of removed backups, so that none counts as a last backup. The leader removes the bases. Returns a
 * failure as a warning, because the removal of a backup needs no quorum.
 */
export async function releaseBases(backupIds: readonly string[], context: ClusterContext): Promise<string[]> {
  try {
    await removeLabels(backupIds, context);
    return [];
  } catch (error) {
    const { message } = ArchipelagoError.from(error, 'releasing the base snapshots');
    return [`until a volume's next backup, the cluster may show a removed backup as its last one: ${message}`];
  }
}

async function removeLabels(backupIds: readonly string[], { client, target, signal }: ClusterContext) {
  const key = BASE_LABEL + (await targetKeyOf(target));
  const options = { signal, timeoutMs: TIMEOUT_MS };
  for (const backupId of backupIds) {
    const bases = await client.request(
      'listVolumes',
      { query: { label: `${key}=${backupId}`, fields: 'id' } },
      options,
    );
    for (const { id } of bases)
      await client.request('labelVolume', { name: `id:${id}`, body: { [key]: null } }, options);
  }
}
