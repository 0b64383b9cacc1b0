/** Names the volumes on which the clients of this node have recently received I/O errors, or failed to attach. */
import { MAX_AFFECTED } from '../../api/health/health.ts';
import type { NodeProbes } from '../../api/probes.ts';
import type { IoMeter, VolumeCatalog } from '../../volume/index.ts';

/** The window of the alert `ArchipelagoErrors`. */
const RECENT_MS = 5 * 60_000;

export function recentErrors(meter: IoMeter, catalog: VolumeCatalog): Pick<NodeProbes, 'ioErrors' | 'attachErrors'> {
  return { ioErrors: listErrors('io', meter, catalog), attachErrors: listErrors('attach', meter, catalog) };
}

/** Omits removed volumes. The order does not depend on the latest error, so that a mute keeps covering the list. */
function listErrors(step: 'io' | 'attach', meter: IoMeter, catalog: VolumeCatalog): NodeProbes['ioErrors'] {
  return meter
    .failedVolumes(step, RECENT_MS)
    .sort((a, b) => a.id - b.id)
    .flatMap(({ id, code }): NodeProbes['ioErrors'] => {
      const entry = catalog.find(`id:${id}`);
      if (entry === null) return [];
      return [{ kind: entry.kind === 'snapshot' ? 'snapshot' : 'volume', name: entry.name, code }];
    })
    .slice(0, MAX_AFFECTED);
}
