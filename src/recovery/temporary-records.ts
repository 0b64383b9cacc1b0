/**
 * The part of `gc adopt` that withdraws records from automatic removal. A record that is temporary in the recovered
 * state may have been renamed, protected or handed to its user since.
 */
import { supports } from '../base/index.ts';
import { EXPORT_LABEL, incarnationOf, isBackupSnapshot, type VolumeRecord } from '../registry/index.ts';
import type { AdoptionDraft } from './adoption-draft.ts';

/** Lets the CSI driver remove a volume whose preparation it refuses. */
const CSI_UNFINISHED_LABEL = 'kubernetes/unfinished';

/** `removed` are the records whose removal a registry backup proves. */
export async function keepTemporaryRecords(draft: AdoptionDraft, removed: readonly VolumeRecord[]): Promise<void> {
  const { registry } = draft;
  const removedIds = new Set(removed.map(({ id }) => id));
  for (const record of [...registry.volumes()]) {
    const { id, kind, labels } = record;
    if (incarnationOf(id) === registry.incarnation) continue;
    if (CSI_UNFINISHED_LABEL in labels) await draft.label(record, { [CSI_UNFINISHED_LABEL]: null });
    if (kind === 'snapshot' && EXPORT_LABEL in labels) {
      await draft.label(record, { [EXPORT_LABEL]: null });
      draft.warn(record, 'an export took it; remove it unless you need it');
    }
    if (isBackupSnapshot(record) && !removedIds.has(id)) await keepBackupSnapshot(draft, record);
  }
}

/** A base needs the protection too, because the next backup removes it. */
async function keepBackupSnapshot(draft: AdoptionDraft, record: VolumeRecord): Promise<void> {
  if (!supports(draft.registry.level, 'trash')) {
    return draft.risk(
      `snapshot '${record.name}' may have been protected, and is removed automatically unless you run ` +
        '`archipelago cluster upgrade --finish` first',
    );
  }
  if (!record.protected) await draft.protect(record);
  // An interrupted adoption may have protected it without a report.
  draft.warn(record, 'a backup took it, and it is protected; run `volume unprotect` unless you need it');
}
