/** Converts the result of a space scan to the views of the admin API, and states how accurate each still is. */
import type { Output, StoreUsageView, UsageTotalView, UsageView } from '../../api/admin.ts';
import { assert, type VolumeId } from '../../base/index.ts';
import { visitInSlices } from '../../cluster/slices.ts';
import type { GroupSpace, VolumeSpace } from '../../mapper/index.ts';
import { isHidden, isMoveSnapshot, logOf, type Registry, type VolumeRecord } from '../../registry/index.ts';
import type { ScanResult } from './space-scan-child.ts';

const CHANGED = 'volumes or snapshots were created, removed or reverted during or after the scan';
const UNADOPTED = 'the store may have volumes that the recovered registry lacks; run `archipelago gc adopt`';

type Quality = Pick<UsageView, 'accuracy' | 'note' | 'measuredAt'>;
type ScanRegistry = Pick<Registry, 'awaitsAdoption' | 'recordById' | 'sortedRecords'>;

export class UsageViews {
  private readonly scan: ScanResult;
  private readonly registry: ScanRegistry;
  /** The first map that the scan could not read. */
  private unreadable: VolumeSpace | null = null;
  /** True if a map has gone since the scan, so that shared bytes may have become exclusive. */
  private hasRemovals = false;
  private hasAdditions = false;
  /** The origins and the root pages of the maps that the scan lacks. Their exclusive bytes may have become shared. */
  private readonly newOrigins = new Set<VolumeId | string | null>();

  private constructor(scan: ScanResult, registry: ScanRegistry) {
    this.scan = scan;
    this.registry = registry;
  }

  static async of(scan: ScanResult, registry: ScanRegistry): Promise<UsageViews> {
    const views = new UsageViews(scan, registry);
    const logs = new Set<VolumeId>();
    await visitInSlices(scan.volumes, (volume) => {
      logs.add(volume.logId);
      if (views.recordOf(volume) === null) views.hasRemovals = true;
      if (volume.problem !== null) views.unreadable ??= volume;
    });
    await visitInSlices(registry.sortedRecords(), (record) => {
      if (logs.has(logOf(record))) return;
      views.hasAdditions = true;
      views.newOrigins.add(record.originId).add(rootOf(record));
    });
    views.newOrigins.delete(null);
    return views;
  }

  /** Omits the volumes that have been removed since the scan. An internal snapshot appears only as `namedId`. */
  async volumes(
    matches: (record: VolumeRecord) => boolean,
    limit = Number.POSITIVE_INFINITY,
    namedId: VolumeId | null = null,
  ): Promise<UsageView[]> {
    const views: UsageView[] = [];
    await visitInSlices(this.scan.volumes, (volume) => {
      const isOmitted = volume.isHidden || (volume.countsWithVolume && volume.id !== namedId);
      const record = isOmitted ? null : this.recordOf(volume);
      if (record !== null && matches(record)) views.push(this.volume(volume, record));
      return views.length < limit;
    });
    return views;
  }

  async totals(key: string, limit?: number): Promise<UsageTotalView[]> {
    const problems = new Map<VolumeId | null, VolumeSpace>();
    await visitInSlices(this.scan.volumes, (volume) => {
      if (volume.problem !== null) problems.set(volume.id, volume);
    });
    const views: UsageTotalView[] = [];
    await visitInSlices(this.scan.groups.get(key)!.slice(0, limit), (group) => {
      const figures = this.figures(group, problems.get(group.unreadableId), this.hasAdditions || this.hasRemovals);
      views.push({ name: group.value, volumes: group.volumes, ...figures });
    });
    return views;
  }

  store(): StoreUsageView {
    const { store, status } = this.scan;
    assert(status !== null, 'the scan has covered the store');
    return {
      totalBytes:
        store.exclusiveBytes + store.sharedBytes + store.trashBytes + store.objectBytes + store.unreferencedBytes,
      ...store,
      reserveBytes: status.reserveBytes,
      usedBytes: status.usedBytes,
      availableBytes: status.availableBytes,
      ...this.quality(this.hasAdditions || this.hasRemovals),
    };
  }

  trash(): Output<'trashUsage'> {
    return { reclaimableBytes: this.scan.store.trashBytes, ...this.quality(this.hasAdditions || this.hasRemovals) };
  }

  private volume(volume: VolumeSpace, record: VolumeRecord): UsageView {
    const { name, id, importer, sizeBytes } = record;
    const { newOrigins } = this;
    const isOutdated =
      (this.hasRemovals && volume.sharedBytes > 0) || newOrigins.has(id) || newOrigins.has(rootOf(record));
    return {
      name,
      id: String(id),
      kind: importer !== null ? 'import' : record.kind === 'snapshot' ? 'snapshot' : 'volume',
      size: sizeBytes,
      ...this.figures(volume, volume.problem === null ? undefined : volume, isOutdated),
    };
  }

  private figures(usage: VolumeSpace | GroupSpace, unreadable: VolumeSpace | undefined, isOutdated: boolean) {
    const { exclusiveBytes, sharedBytes } = usage;
    if (unreadable === undefined) return { exclusiveBytes, sharedBytes, ...this.quality(isOutdated) };
    const note = `${this.describe(unreadable)} cannot be read: ${unreadable.problem}`;
    const { measuredAt } = this.scan;
    return { exclusiveBytes: null, sharedBytes: null, accuracy: 'unknown' as const, note, measuredAt };
  }

  private quality(isOutdated: boolean): Quality {
    const { measuredAt, isConsistent } = this.scan;
    if (this.unreadable !== null) {
      const note = `${this.describe(this.unreadable)} cannot be read, and may share blocks that count as exclusive`;
      return { accuracy: 'upper-bound', note, measuredAt };
    }
    if (this.registry.awaitsAdoption) return { accuracy: 'upper-bound', note: UNADOPTED, measuredAt };
    if (isOutdated || !isConsistent) return { accuracy: 'outdated', note: CHANGED, measuredAt };
    return { accuracy: 'exact', note: null, measuredAt };
  }

  private describe({ id }: VolumeSpace): string {
    const record = this.registry.recordById(id);
    if (record === null) return `the map of a removed volume (id:${id})`;
    if (record.trashed) return `the map of ${record.kind} '${record.trashed.name}' in the trash (id:${id})`;
    if (isMoveSnapshot(record.name)) return "the map of a move's snapshot";
    if (record.kind === 'table') return 'the object index';
    return isHidden(record.name) ? 'the map of a copied snapshot' : `the map of ${record.kind} '${record.name}'`;
  }

  /** Returns null if the volume has been removed, restored or reverted. */
  private recordOf({ id, logId, isHidden: wasHidden }: VolumeSpace): VolumeRecord | null {
    const record = this.registry.recordById(id);
    return record !== null && logOf(record) === logId && isHidden(record.name) === wasHidden ? record : null;
  }
}

function rootOf({ root }: VolumeRecord): string | null {
  return root && `${root.generation}.${root.sequence}`;
}
