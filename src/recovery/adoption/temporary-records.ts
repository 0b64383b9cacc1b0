/**
 * The part of `gc adopt` that withdraws records from automatic removal. A record that is temporary in the recovered
 * state may have been renamed, protected or handed to its user since.
 */
import { plural, supports } from '../../base/index.ts';
import {
  EXPORT_LABEL,
  incarnationOf,
  isBackupSnapshot,
  MAX_LABELS,
  RECOVERED_LABEL,
  type VolumeRecord,
} from '../../registry/index.ts';
import type { AdoptionDraft } from './draft.ts';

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
  }
  const snapshots = [...registry.volumes()].filter(
    (record) =>
      isBackupSnapshot(record) && incarnationOf(record.id) < registry.incarnation && !removedIds.has(record.id),
  );
  if (supports(registry.level, 'trash')) for (const record of snapshots) await keepBackupSnapshot(draft, record);
  else if (snapshots[0] !== undefined)
    draft.risk(
      `${plural(snapshots.length, 'backup snapshot')}, such as '${snapshots[0].name}', may have been protected, and ` +
        'will be removed automatically unless you run `archipelago cluster upgrade --finish` first',
    );
}

/**
 * A base needs the protection too, because the next backup removes it. An intact registry backup does not rule a lost
 * protection out: it lags behind the registry, without a limit while the store refuses it.
 */
async function keepBackupSnapshot(draft: AdoptionDraft, record: VolumeRecord): Promise<void> {
  // An interrupted adoption may have labeled and protected it without a report.
  const isLabeled = RECOVERED_LABEL in record.labels;
  if (record.protected && !isLabeled) return;
  // A node of 0.4.0 would leave the label on a snapshot that the operator protects.
  const canLabel = supports(draft.registry.level, 'basis') && Object.keys(record.labels).length < MAX_LABELS;
  const needsLabel = !isLabeled && canLabel;
  if (needsLabel) await draft.label(record, { [RECOVERED_LABEL]: 'true' });
  if (!record.protected) await draft.protect(record);
  const command = isLabeled || needsLabel ? 'gc unprotect' : 'volume unprotect';
  draft.warn(record, `taken by a backup, and protected until \`${command}\``);
}
