/**
 * The part of `gc adopt` that withdraws records from automatic removal. A record that is temporary in the recovered
 * state may have been renamed, protected or handed to its user since.
 */
import { EXPORT_LABEL, incarnationOf } from '../registry/index.ts';
import type { AdoptionDraft } from './adoption-draft.ts';

/** Lets the CSI driver remove a volume whose preparation it refuses. */
const CSI_UNFINISHED_LABEL = 'kubernetes/unfinished';

export async function keepTemporaryRecords(draft: AdoptionDraft): Promise<void> {
  const { registry } = draft;
  for (const record of [...registry.volumes()]) {
    const { id, kind, labels } = record;
    if (incarnationOf(id) === registry.incarnation) continue;
    if (CSI_UNFINISHED_LABEL in labels) await draft.label(record, { [CSI_UNFINISHED_LABEL]: null });
    if (kind === 'snapshot' && EXPORT_LABEL in labels) {
      await draft.label(record, { [EXPORT_LABEL]: null });
      draft.warn(record, 'an export took it; remove it unless you need it');
    }
  }
}
