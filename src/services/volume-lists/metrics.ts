/** Counts the volumes without a recent backup. All nodes report the same values. */
import { visitInSlices } from '../../cluster/slices.ts';
import { clusterGauge, type MetricFamily } from '../../daemon/exposition.ts';
import type { Registry } from '../../registry/index.ts';
import { isListed } from '../volumes/filters.ts';
import { Coverage } from './coverage.ts';

/** Without a schedule there is no period, so this allows for one missed night. */
const RECENT_MS = 48 * 3_600_000;

export async function coverageMetric(registry: Registry, wallMs: number): Promise<MetricFamily> {
  const coverage = new Coverage(registry, wallMs);
  const counts = { true: 0, false: 0 };
  await visitInSlices(
    registry.sortedRecords(),
    (volume) => {
      if (volume.kind !== 'volume' || !isListed(volume)) return;
      const schedules = coverage.schedulesOf(volume).filter(({ kind }) => kind === 'backup');
      const isScheduled = schedules.length > 0;
      const backup = coverage.lastBackupOf(volume);
      const isRecent =
        backup !== null &&
        (isScheduled
          ? schedules.some(({ state }) => state === 'active')
          : Math.abs(wallMs - Date.parse(backup.snapshotAt)) < RECENT_MS);
      if (!isRecent) counts[`${isScheduled}`]++;
    },
    coverage.costOf,
  );
  return clusterGauge(
    'volumes_without_recent_backup',
    'With scheduled="true": volumes that have no backup yet, or whose backup schedules are paused, are ' +
      'overdue or have failed for them. With "false": other volumes without a backup from the last 48 ' +
      'hours.',
    Object.entries(counts).map(([scheduled, value]) => ({ value, labels: { scheduled } })),
  );
}
