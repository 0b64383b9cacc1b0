/** The group snapshot of a running backup. Each member gets an ordinary session, which may make it a base. */
import { randomBytes } from 'node:crypto';
import type { Output } from '../../api/admin.ts';
import type { Stream } from '../../api/handlers.ts';
import { onAbort, startJob } from '../../api/jobs/job.ts';
import { ArchipelagoError, backupSnapshotName, settleAll } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { findSources, GROUP_RETRY, takeGroup } from '../volumes/group-snapshots.ts';
import { holdSnapshot, releaseSnapshot } from './snapshots.ts';

/** `unfinished` has the snapshot ids of all open groups. The caller deletes an id when its backup has finished. */
export async function beginBackupGroup(
  cluster: ClusterAccess,
  volumes: readonly string[],
  unfinished: Set<number>,
  connection: AbortSignal,
): Promise<Stream<Output<'beginBackupGroup'>>> {
  // Each name has its own id, because long volume names are truncated.
  const nameOf = (volume: string) => backupSnapshotName(volume, randomBytes(8).toString('hex'));
  const snapshots = await cluster.followOwner(
    () => findSources(cluster, volumes, nameOf),
    (sources) => takeGroup(cluster, sources, connection),
    GROUP_RETRY,
  );
  const release = (isCancelled: boolean) =>
    Promise.all(snapshots.map((each) => releaseSnapshot(cluster, each, isCancelled)));
  await settleAll(snapshots.map((snapshot) => holdSnapshot(cluster, snapshot))).catch((error: unknown) => {
    void release(false);
    throw error;
  });
  const names = snapshots.map(({ originId }) => cluster.registry.byId(originId!)?.name);
  for (const { id } of snapshots) unfinished.add(id);
  const job = startJob('backup-group', names.join(', '), async ({ signal }) => {
    await new Promise<void>((resolve) => {
      for (const each of [signal, connection]) onAbort(each, resolve);
    });
    const isFinished = !snapshots.some(({ id }) => unfinished.has(id));
    for (const { id } of snapshots) unfinished.delete(id);
    await release(signal.reason?.code === 'cancelled');
    if (isFinished) return;
    signal.throwIfAborted();
    throw new ArchipelagoError('unavailable', 'the client disconnected before each volume of the group had its backup');
  });
  return { value: { snapshotIds: snapshots.map(({ id }) => String(id)) }, job };
}
