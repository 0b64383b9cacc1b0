/** Ends the protection that `gc adopt` gave to the snapshots of backups. */
import type { Output } from '../../api/admin.ts';
import { type ArchipelagoError, forEachBounded, RECOVERED_LABEL } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { isBackupSnapshot, type VolumeRecord } from '../../registry/index.ts';
import { changeVolume, isStale } from '../volumes/changing.ts';

const PARALLEL = 8;

export async function unprotectRecovered(
  cluster: ClusterAccess,
  signal: AbortSignal,
): Promise<Output<'unprotectRecovered'>> {
  const { registry } = cluster;
  await cluster.barrier();
  const snapshots = registry.byIds(registry.indexes.byTrait.ids('backup')).filter(isProtectedByAdoption);
  const unprotected: { id: string; name: string }[] = [];
  await forEachBounded(snapshots, PARALLEL, (listed) => {
    const { id } = listed;
    const volume = () => cluster.barrier().then(() => registry.byId(id) ?? listed);
    return changeVolume(cluster, { volume, signal, retryOn: wasOvertaken }, async (change) => {
      if (!isProtectedByAdoption(registry.byId(id))) return;
      const { name } = await change.propose({ type: 'protect', id, isProtected: false });
      unprotected.push({ id: String(id), name });
    });
  });
  return { unprotected };
}

function wasOvertaken(error: ArchipelagoError): boolean {
  return isStale(error) || error.code === 'not-found';
}

function isProtectedByAdoption(record: VolumeRecord | null): boolean {
  return record?.protected === true && isBackupSnapshot(record) && RECOVERED_LABEL in record.labels;
}
