/**
 * The part of `gc adopt` that withdraws records from automatic removal. A record that is temporary in the recovered
 * state may have been renamed, protected or handed to its user since.
 */
import { labelRemovals, RECOVERED_LABEL, temporaryKindOf } from '../../base/index.ts';
import { incarnationOf, isBackupSnapshot, labelsFit, type VolumeRecord } from '../../registry/index.ts';
import type { AdoptionDraft } from './draft.ts';

/** `removed` are the records whose removal a registry backup proves. */
export async function keepTemporaryRecords(draft: AdoptionDraft, removed: readonly VolumeRecord[]): Promise<void> {
  const { registry } = draft;
  const removedIds = new Set(removed.map(({ id }) => id));
  for (const record of [...registry.volumes()]) {
    const removals = labelRemovals(record, 'recovery');
    if (removals === null || incarnationOf(record.id) === registry.incarnation) continue;
    await draft.label(record, removals);
    if (temporaryKindOf(record) === 'export') draft.warn(record, 'an export took it; remove it unless you need it');
  }
  const snapshots = [...registry.volumes()].filter(
    (record) =>
      isBackupSnapshot(record) && incarnationOf(record.id) < registry.incarnation && !removedIds.has(record.id),
  );
  for (const record of snapshots) await keepBackupSnapshot(draft, record);
}

/**
 * A base needs the protection too, because the next backup removes it. An intact registry backup does not rule a lost
 * protection out: it lags behind the registry, without a limit while the store refuses it.
 */
async function keepBackupSnapshot(draft: AdoptionDraft, record: VolumeRecord): Promise<void> {
  // An interrupted adoption may have labeled and protected it without a report.
  const isLabeled = RECOVERED_LABEL in record.labels;
  if (record.protected && !isLabeled) return;
  const mark = { [RECOVERED_LABEL]: 'true' };
  const needsLabel = !isLabeled && labelsFit(draft.registry.level, record.labels, mark);
  if (needsLabel) await draft.label(record, mark);
  if (!record.protected) await draft.protect(record);
  const command = isLabeled || needsLabel ? 'gc unprotect' : 'volume unprotect';
  draft.warn(record, `taken by a backup, and protected until \`${command}\``);
}
