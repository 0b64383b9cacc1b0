/** The snapshots that the object gateway shows to an account, or with a null account to an operator. */

import { ACCOUNT_LABEL } from '../../base/index.ts';
import { SNAPSHOTS_PER_PAGE, type SnapshotRow, type SnapshotTotals } from '../../cluster/objects-methods.ts';
import { visitInSlices } from '../../cluster/slices.ts';
import { isBackupSnapshot, isHidden, type Registry, type VolumeRecord } from '../../registry/index.ts';
import { candidatesOf } from '../volumes/filters.ts';

/** The virtual bucket of each account. */
export const SNAPSHOTS_BUCKET = 'snapshots';

export function isSnapshotOf({ name, kind, labels, importer }: VolumeRecord, account: string | null): boolean {
  if (importer !== null || isBackupSnapshot({ name, kind })) return false;
  return kind === 'snapshot' && !isHidden(name) && (account === null || labels[ACCOUNT_LABEL] === account);
}

export async function snapshotTotals(registry: Registry, account: string | null): Promise<SnapshotTotals> {
  const totals = { objects: 0, bytes: 0, modifiedAtMs: 0 };
  await visitInSlices(candidatesOf(registry, { account: account ?? undefined }), (record) => {
    if (!isSnapshotOf(record, account)) return;
    totals.objects++;
    totals.bytes += record.sizeBytes;
    totals.modifiedAtMs = Math.max(totals.modifiedAtMs, Date.parse(record.createdAt));
  });
  return totals;
}

export async function snapshotPage(registry: Registry, account: string | null, after: string): Promise<SnapshotRow[]> {
  const rows: SnapshotRow[] = [];
  await visitInSlices(candidatesOf(registry, { account: account ?? undefined }, after), (record) => {
    const { id, name, sizeBytes, createdAt } = record;
    if (isSnapshotOf(record, account))
      rows.push({ id, name, sizeBytes, createdAt, ...(record.class && { class: record.class }) });
    return rows.length < SNAPSHOTS_PER_PAGE;
  });
  return rows;
}
