/** Backs up a volume or a snapshot. */
import type { BackupView, CreatedBackup } from '../api/backup-views.ts';
import { ArchipelagoError } from '../base/index.ts';
import { targetKeyOf } from './bases.ts';
import type { ClusterContext } from './context.ts';
import { viewOf } from './manifest.ts';
import { planBackup } from './plan.ts';
import { inSession, refuseOlderNode } from './session.ts';
import { initializeTarget } from './target/format.ts';
import { type BackupSource, BackupWriter } from './writer.ts';

export interface BackupRequest {
  /** A volume or a snapshot, by name or as `id:42`. */
  readonly volume: string;
  /** Reads all data, even if there is a base. */
  readonly full?: boolean | undefined;
  readonly schedule?: BackupView['schedule'] | undefined;
}

export async function createBackup(request: BackupRequest, outer: ClusterContext): Promise<CreatedBackup> {
  const { client, target } = outer;
  const { volume, full = false, schedule = null } = request;
  // A mistyped volume name must not leave a new target behind.
  await client.request('volumeUri', { name: volume });
  await initializeTarget(target);
  const targetKey = await targetKeyOf(target);
  const session = await client.open('beginBackup', { body: { volume, targetKey } }).catch(refuseOlderNode);
  return inSession(session, outer, async (context) => {
    const { id, snapshot, bases } = session.value;
    const warnings: string[] = [];
    const plan = await planBackup({ ...session.value, bases: full ? [] : bases }, context, warnings);
    const identity = { snapshotId: snapshot.id, snapshotRoot: snapshot.root, snapshotAt: snapshot.createdAt };
    const source: BackupSource = {
      ...plan,
      header: { ...session.value, ...identity, chunkSize: plan.chunkSize, schedule },
      read: (offset, length) => context.disk.read(offset, length),
      async confirm() {
        // If the snapshot still exists, garbage collection has deleted none of the blocks that were read.
        await client.request('volumeUri', { name: `id:${snapshot.id}` });
        await context.job.report(true);
      },
    };
    const { header, ...counts } = await new BackupWriter(source, context).run();
    // The node removes the snapshot at once if a concurrent backup has a newer one.
    await context.disk.close();
    await client.request('finishBackup', { id }).catch((error: unknown) => {
      const { message } = ArchipelagoError.from(error, 'finishing');
      warnings.push(`the backup is complete, but its snapshot was not kept as the base of the next one: ${message}`);
    });
    return { ...viewOf(header), ...counts, base: plan.base, warnings };
  });
}
