/**
 * Below feature level 8, a log cannot record content roots (`serving/content-roots.ts`). A merge would then make an
 * unwritten volume look written, so it waits for the next write, unless it is overdue. This file goes with that level.
 */
import { BACKUP_SESSION_LABEL, DRILL_LABEL } from '../../base/index.ts';
import { type PagedTree, samePage, UNITS } from '../../mapper/index.ts';
import { isBackupBase, isBackupSnapshot, type VolumeRecord } from '../../registry/index.ts';
import { deadUnitsOf, type MergeCandidate } from '../serving/merge-candidates.ts';
import type { VolumeRecords } from './base-users.ts';

/** Merges leave less than one block of dead units, and the writes between two backups add at most one more. */
const OVERDUE_UNITS = 2 * UNITS;

const isOfBackup = (snapshot: VolumeRecord) =>
  isBackupSnapshot(snapshot) || isBackupBase(snapshot) || BACKUP_SESSION_LABEL in snapshot.labels;

/** A short job that is backed up at once would otherwise postpone its merges again after each run. */
export function isOverdue(candidate: MergeCandidate): boolean {
  return deadUnitsOf(candidate) >= OVERDUE_UNITS;
}

/** Returns the volume or its backup's snapshot, whichever has recorded the current root, or null after a write. */
export function findUnwrittenSince(records: VolumeRecords, volume: VolumeRecord, { tree }: PagedTree) {
  if (tree.hasDirty) return null;
  const root = tree.cleanRoot;
  if (volume.restoredState && samePage(volume.restoredState.root, root)) return volume;
  if (DRILL_LABEL in volume.labels && !volume.reverted && samePage(volume.root, root)) return volume;
  const isLastBackup = (other: VolumeRecord) =>
    other.kind === 'snapshot' && other.originId === volume.id && samePage(other.root, root) && isOfBackup(other);
  return records.values().find(isLastBackup) ?? null;
}
