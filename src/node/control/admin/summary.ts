/** Totals over all volumes, from this node's registry. */
import type { SummaryView } from '../../../api/admin.ts';
import { doubtOf, type Registry } from '../../../registry/index.ts';
import { visitInSlices } from './slices.ts';
import { isListed } from './volume-filters.ts';

export async function summarize(registry: Registry): Promise<SummaryView> {
  const summary: SummaryView = {
    volumes: 0,
    snapshots: 0,
    provisionedBytes: 0,
    doubtful: 0,
    lostWritesAt: null,
    gcSuspended: registry.collection().suspended === true,
  };
  await visitInSlices(registry.sortedRecords(), (record) => {
    if (!isListed(record)) return;
    summary[record.kind === 'volume' ? 'volumes' : 'snapshots']++;
    if (record.kind === 'volume') summary.provisionedBytes += record.sizeBytes;
    if (doubtOf(record) !== null) summary.doubtful++;
    const noticedAt = record.lostWrites?.noticedAt;
    if (noticedAt !== undefined && noticedAt > (summary.lostWritesAt ?? '')) summary.lostWritesAt = noticedAt;
  });
  return summary;
}
