/** Reports the volumes of this owner whose logged data cannot go home. */
import { MAX_AFFECTED } from '../../api/health/health.ts';
import type { NodeProbes } from '../../api/probes.ts';
import type { VolumeCatalog, VolumeStats } from '../../volume/index.ts';

export function probeWriteLogs(
  stats: readonly VolumeStats[],
  catalog: Pick<VolumeCatalog, 'find'>,
): Pick<NodeProbes, 'writeLogErrors'> {
  const errors = stats.flatMap(({ id, writeLogError: error }) =>
    error === undefined ? [] : { name: catalog.find(`id:${id}`)?.name ?? `id:${id}`, error },
  );
  return errors.length === 0 ? {} : { writeLogErrors: errors.slice(0, MAX_AFFECTED) };
}
