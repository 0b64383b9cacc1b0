/**
 * Separates the volumes that have no account from those that have lost it. Backups, restores, purges and admins all
 * leave a tenant's data without its label, so the registry records the opposite: a new volume without an account gets
 * `neverHadAccount`, and passes it on to its snapshots and their clones. No record gains the field later. Any record
 * without it, such as one from before level 7, may therefore have a tenant's data.
 */
import { ACCOUNT_LABEL, wasEnabled } from '../../base/index.ts';
import type { VolumeRecord } from '../records.ts';

type Mark = Pick<VolumeRecord, 'neverHadAccount'>;

const accountOf = ({ labels }: Pick<VolumeRecord, 'labels'>) => labels[ACCOUNT_LABEL] || null;

const isMarked = (record: VolumeRecord | null) => record?.neverHadAccount === true && accountOf(record) === null;

export function markOfNewVolume(level: number, labels: VolumeRecord['labels']): Mark {
  return wasEnabled(level, 'tokenBuckets') && accountOf({ labels }) === null ? { neverHadAccount: true } : {};
}

/** A clone has two sources: its snapshot, and that snapshot's volume, which is null if it has been removed. */
export function inheritedMark(level: number, ...sources: (VolumeRecord | null)[]): Mark {
  return sources.every(isMarked) ? markOfNewVolume(level, {}) : {};
}

export function withoutMark({ neverHadAccount: _, ...record }: VolumeRecord): VolumeRecord {
  return record;
}

/** A clone for an account has its snapshot's mark, so the removal of an account must end the mark too. */
export function withLabels(before: VolumeRecord, labels: VolumeRecord['labels']): VolumeRecord {
  const after = { ...before, labels };
  return isMarked(before) && isMarked(after) ? after : withoutMark(after);
}

/** Whether the snapshot has no data of a tenant other than `account`. `volume` is null if it has been removed. */
export function isPublishable(snapshot: VolumeRecord, volume: VolumeRecord | null, account: string): boolean {
  if (accountOf(snapshot) === account) return volume === null || (accountOf(volume) ?? account) === account;
  // The clone of an object may have declined the object's account.
  return isMarked(snapshot) && isMarked(volume) && (snapshot.image?.startsWith(`/${account}/`) ?? true);
}
