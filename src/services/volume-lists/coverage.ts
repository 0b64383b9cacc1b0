/** The schedules, snapshots and backups of volumes, from the registry alone: no backup target is read. */
import type { CoverageGap, CoverageView } from '../../api/admin.ts';
import { BACKUP_ID } from '../../api/backups/views.ts';
import { BACKUP_BASE_LABEL, BACKUP_DAMAGE_LABEL } from '../../base/index.ts';
import type { Registry, Schedule, VolumeRecord } from '../../registry/index.ts';
import { overdueMs } from '../schedules/cron.ts';
import { covers } from '../schedules/selection.ts';
import { isInternal, isListed } from '../volumes/filters.ts';

type CoveringSchedule = CoverageView['schedules'][number];

/** An instance serves one request. */
export class Coverage {
  private readonly registry: Registry;
  private readonly wallMs: number;
  private readonly schedules: { schedule: Schedule; isOverdue?: boolean }[];
  /** The labels of the bases whose target is lost. They stay, because the target may only be unmounted. */
  private readonly lostLabels: readonly string[];

  constructor(registry: Registry, wallMs: number) {
    this.registry = registry;
    this.wallMs = wallMs;
    this.schedules = [...registry.schedules.values()]
      .sort((a, b) => (a.name < b.name ? -1 : 1))
      .map((schedule) => ({ schedule }));
    this.lostLabels = this.schedules.flatMap(({ schedule }) => lostLabelOf(schedule) ?? []);
  }

  /** Returns the number of records that a query about this one may visit, for `visitInSlices`. */
  readonly costOf = ({ id, kind }: VolumeRecord): number =>
    1 + this.registry.indexes.byOrigin.count(id) + (kind === 'volume' ? this.schedules.length : 0);

  /** Returns null for a snapshot. */
  viewOf(record: VolumeRecord): CoverageView | null {
    if (record.kind !== 'volume') return null;
    const snapshot = this.childrenOf(record).at(-1);
    return {
      schedules: this.schedulesOf(record),
      lastSnapshot: snapshot ? { id: String(snapshot.id), name: snapshot.name, createdAt: snapshot.createdAt } : null,
      lastBackup: this.lastBackupOf(record),
    };
  }

  hasGap(record: VolumeRecord, gap: CoverageGap): boolean {
    if (record.kind !== 'volume') return false;
    if (gap === 'backup') return this.lastBackupOf(record) === null;
    return !this.schedulesOf(record).some(
      ({ kind, state }) => state === 'active' && (gap === 'schedule' || kind === 'backup'),
    );
  }

  /** Returns the snapshots of a volume, without the internal ones, or the clones of a snapshot; oldest first. */
  childrenOf(record: VolumeRecord): VolumeRecord[] {
    return this.allChildrenOf(record).filter((child) => !isInternal(child));
  }

  /** A backup labels its snapshot as a base only after its manifest is durable. */
  lastBackupOf(volume: VolumeRecord): CoverageView['lastBackup'] {
    for (const { labels, createdAt } of this.allChildrenOf(volume).reverse())
      for (const key in labels)
        if (key.startsWith(BACKUP_BASE_LABEL) && BACKUP_ID.test(labels[key]!) && !this.lostLabels.includes(key)) {
          const isDamaged = labels[BACKUP_DAMAGE_LABEL + key.slice(BACKUP_BASE_LABEL.length)] === labels[key];
          return { id: labels[key]!, snapshotAt: createdAt, ...(isDamaged && { damaged: true }) };
        }
    return null;
  }

  schedulesOf(volume: VolumeRecord): CoveringSchedule[] {
    const covering = this.schedules.filter(({ schedule }) => covers(schedule, volume));
    return covering.map((entry) => {
      const { schedule } = entry;
      const view = { name: schedule.name, kind: schedule.target === null ? 'snapshot' : 'backup' } as const;
      if (schedule.paused || this.registry.awaitsAdoption) return { ...view, state: 'paused' };
      if (this.hasFailed(schedule, volume)) return { ...view, state: 'failed' };
      if (this.isLeftBehind(schedule, volume)) return { ...view, state: 'overdue' };
      // For this volume the last run was a success, even if it failed for others.
      entry.isOverdue ??= this.wallMs > overdueMs({ ...schedule, lastSuccessAt: schedule.last?.finishedAt ?? null });
      return { ...view, state: entry.isOverdue ? 'overdue' : 'active' };
    });
  }

  /** Returns true if the runs have omitted the volume's slow group for so long that two were due. */
  private isLeftBehind(schedule: Schedule, volume: VolumeRecord): boolean {
    if (schedule.last?.busy === undefined) return false;
    const lastSuccessAt = this.lastBackupOf(volume)?.snapshotAt ?? volume.createdAt;
    return (
      lastSuccessAt < schedule.last.startedAt && this.wallMs > overdueMs({ ...schedule, last: null, lastSuccessAt })
    );
  }

  /** A run records only its first errors, so after any error a volume must have a result from since its start. */
  private hasFailed({ last, target }: Schedule, volume: VolumeRecord): boolean {
    if (last === null || last.failures.length === 0) return false;
    if (last.succeeded === 0) return true;
    if (last.failed > 0 && last.failures.some((failure) => failure.volume === volume.name)) return true;
    const newest = target === null ? this.childrenOf(volume).at(-1)?.createdAt : this.lastBackupOf(volume)?.snapshotAt;
    return (newest ?? volume.createdAt) < last.startedAt;
  }

  private allChildrenOf({ id }: VolumeRecord): VolumeRecord[] {
    const { registry } = this;
    const children = registry.indexes.byOrigin.ids(id).map((childId) => registry.byId(childId));
    return children.filter((child): child is VolumeRecord => child !== null && isListed(child));
  }
}

/** Returns the label of a schedule's bases if its last run has found the target missing or empty. */
function lostLabelOf({ last, target }: Schedule): string | null {
  if (last?.bases === undefined || last.bases.targetId !== target?.id || last.succeeded > 0) return null;
  const isMissing = last.failures.some(({ volume, error }) => volume === null && error.code === 'not-found');
  return isMissing ? BACKUP_BASE_LABEL + last.bases.key : null;
}
