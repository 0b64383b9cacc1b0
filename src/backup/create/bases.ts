/** The label of a base snapshot, which is also the cluster's record of a volume's last backup. */
import type { SnapshotIdentity } from '../../api/backups/sessions.ts';
import { ArchipelagoError, BACKUP_BASE_LABEL, BACKUP_DAMAGE_LABEL, BACKUP_PART_LABEL } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import type { Header } from '../manifest.ts';
import { sha256 } from '../target/format.ts';
import type { Target } from '../target/target.ts';

const TIMEOUT_MS = 5000;

/**
 * The last bit distinguishes the plain and the encrypted target of a location, so the cluster records which of them a
 * volume was backed up to.
 */
export async function targetKeyOf(target: Target, isEncrypted = target.isEncrypted): Promise<string> {
  const key = sha256(await target.canonicalName()).slice(0, 16);
  return isEncrypted ? counterpartOf(key) : key;
}

/** A cluster whose disks were rolled back uses the same ids and page numbers again, but at another time. */
export function isBackupOf(header: Header, clusterId: string, { id, root, createdAt }: SnapshotIdentity): boolean {
  const { snapshotId, snapshotRoot, snapshotAt } = header;
  return header.clusterId === clusterId && snapshotId === id && snapshotRoot === root && snapshotAt === createdAt;
}

/** Converts between the two keys, or the two base labels, of a location. */
export const counterpartOf = (key: string) => key.slice(0, -1) + (Number.parseInt(key.slice(-1), 16) ^ 1).toString(16);

export async function baseLabelOf(target: Target, isEncrypted = target.isEncrypted): Promise<string> {
  return BACKUP_BASE_LABEL + (await targetKeyOf(target, isEncrypted));
}

/** Returns the label of the named snapshots that site backups have stored. */
export async function partLabelOf(target: Target, isEncrypted: boolean): Promise<string> {
  return BACKUP_PART_LABEL + (await targetKeyOf(target, isEncrypted));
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

/** Records on the bases which of their backups are damaged, for the volumes' coverage. */
export async function markBases(verdicts: readonly { id: string; ok: boolean }[], context: ClusterContext) {
  const { client, target, signal } = context;
  const targetKey = await targetKeyOf(target);
  const [baseKey, damageKey] = [BACKUP_BASE_LABEL + targetKey, BACKUP_DAMAGE_LABEL + targetKey];
  const isIntact = new Map(verdicts.map(({ id, ok }) => [id, ok]));
  const options = { signal, timeoutMs: TIMEOUT_MS };
  const query = { kind: 'snapshot', fields: 'id,labels' } as const;
  for (const { id, labels } of await client.request('listVolumes', { query }, options)) {
    const backupId = labels[baseKey] ?? '';
    const mark = isIntact.get(backupId) ? null : backupId;
    if (isIntact.has(backupId) && mark !== (labels[damageKey] ?? null))
      await client.request('labelVolume', { name: `id:${id}`, body: { [damageKey]: mark } }, options);
  }
}

async function removeLabels(backupIds: readonly string[], { client, target, signal }: ClusterContext) {
  const key = await baseLabelOf(target);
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
