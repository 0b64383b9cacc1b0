/** Names the volumes on which the clients of this node have recently received I/O errors. */
import { MAX_AFFECTED } from '../../api/health.ts';
import type { NodeProbes } from '../../api/probes.ts';
import type { IoMeter, VolumeCatalog } from '../../volume/index.ts';

/** The window of the alert `ArchipelagoErrors`. */
const RECENT_MS = 5 * 60_000;

/** Omits removed volumes. The order does not depend on the latest error, so that a mute keeps covering the list. */
export function recentIoErrors(meter: IoMeter, catalog: VolumeCatalog): NodeProbes['ioErrors'] {
  return meter
    .failedVolumes(RECENT_MS)
    .sort((a, b) => a.id - b.id)
    .flatMap(({ id, code }): NodeProbes['ioErrors'] => {
      const entry = catalog.find(`id:${id}`);
      if (entry === null) return [];
      return [{ kind: entry.kind === 'snapshot' ? 'snapshot' : 'volume', name: entry.name, code }];
    })
    .slice(0, MAX_AFFECTED);
}
