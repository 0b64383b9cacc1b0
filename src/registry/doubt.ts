/**
 * Doubtful volumes: a recovery kept them, but cannot vouch for their data. They are not served until an operator
 * decides. The mark is a label, so that a cluster at level 3 can have it too; its value is the reason.
 */
import { ArchipelagoError, MAX_LABEL_VALUE_BYTES } from '../base/index.ts';
import { MAX_LABELS } from './names.ts';
import type { VolumeRecord } from './records.ts';

export const DOUBT_LABEL = 'archipelago/doubtful';
/** With this reason the volume does not open at all, so that no empty log takes the place of the missing one. */
export const LOG_IS_MISSING = 'its log is missing';

/** Why the volume is doubtful, or null. */
export function doubtOf({ labels }: Pick<VolumeRecord, 'labels'>): string | null {
  return labels[DOUBT_LABEL] ?? null;
}

/** False where the volume has no room for another label. */
export function canBeMarked(record: VolumeRecord): boolean {
  return doubtOf(record) !== null || Object.keys(record.labels).length < MAX_LABELS;
}

/** The reason as a label value. */
export function doubtLabel(reason: string): Record<string, string> {
  const characters = [...reason.replace(/\p{Cc}/gu, ' ')];
  while (Buffer.byteLength(characters.join('')) > MAX_LABEL_VALUE_BYTES) characters.pop();
  return { [DOUBT_LABEL]: characters.join('') };
}

/** For everything that would pass the volume's data on. */
export function refuseDoubtful(record: VolumeRecord): void {
  const reason = doubtOf(record);
  if (reason === null) return;
  throw new ArchipelagoError('conflict', `${record.kind} '${record.name}' is doubtful since a recovery: ${reason}`, {
    hint: 'examine it with `archipelago volume check`; then serve it as it is with `archipelago volume accept`, or remove it',
  });
}
