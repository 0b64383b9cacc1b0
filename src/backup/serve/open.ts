/** Opens a backup as a disk, without a cluster. */
import type { TargetContext } from '../context.ts';
import { withRestoreLease } from '../restore-leases.ts';
import { damageWarnings, refuseSourceDamage, unsyncedWarnings } from '../source-damage.ts';
import { requireManifest } from '../volumes/reading.ts';
import { selectBackup } from '../volumes/selection.ts';
import { BackupDisk } from './backup-disk.ts';
import { createServingCache } from './chunk-cache.ts';

/**
 * `selector` is a backup id, or `latest:VOLUME`. A restore lease protects the backup until `use` has ended. Unless the
 * caller `acceptsLoss`, reads of the blocks that were damaged in the cluster fail.
 */
export async function withBackupDisk(
  selector: string,
  context: TargetContext,
  use: (disk: BackupDisk) => Promise<void>,
  acceptsLoss = false,
): Promise<{ fetchedChunks: number; totalChunks: number }> {
  const { target, onWarning } = context;
  await target.identity.read();
  const { headers, warnings } = await selectBackup(selector, {}, context);
  const header = headers[0]!;
  const { id, damagedBlocks = [] } = header;
  // Without the list, any read could return the damage.
  if (!acceptsLoss && damagedBlocks.length === 0) refuseSourceDamage(header);
  for (const warning of [...warnings, ...damageWarnings(header), ...unsyncedWarnings(header)]) onWarning?.(warning);
  return withRestoreLease(id, context, async () => {
    const manifest = await requireManifest(target, id);
    const cache = createServingCache(target, manifest.table.size);
    await use(new BackupDisk(manifest, cache, acceptsLoss ? [] : damagedBlocks));
    return { fetchedChunks: cache.fetchedChunks, totalChunks: manifest.table.size };
  });
}
