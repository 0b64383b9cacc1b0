/**
 * Doubtful volumes: a recovery kept them but could not verify their data. They are not served until an operator
 * decides. The flag is a label, so that it also works at feature level 3. The label's value is the reason.
 */
import { ArchipelagoError, MAX_LABEL_VALUE_BYTES } from '../base/index.ts';
import { MAX_LABELS } from './names.ts';
import type { VolumeRecord } from './records.ts';

export const DOUBT_LABEL = 'archipelago/doubtful';
/** A volume with this reason cannot be opened at all, so that an empty log never replaces the missing one. */
export const LOG_IS_MISSING = 'its log is missing';

/** Returns the reason why the volume is doubtful, or null. */
export function doubtOf({ labels }: Pick<VolumeRecord, 'labels'>): string | null {
  return labels[DOUBT_LABEL] ?? null;
}

/**
 * Returns the reason for a recovered record whose shrink is pending, or null. A recovery must not resume that shrink:
 * the volume may have grown since, and then has valid data beyond that end.
 */
export function shrinkDoubtOf({ zeroFromBytes }: VolumeRecord): string | null {
  if (zeroFromBytes === null) return null;
  return `its shrink to ${zeroFromBytes} bytes had not finished, so a grow or a larger clone may show old data`;
}

/** Returns false if the volume cannot take the label because it already has the maximum number. */
export function canBeMarked(record: VolumeRecord): boolean {
  return doubtOf(record) !== null || Object.keys(record.labels).length < MAX_LABELS;
}

/** Returns the label for a reason, sanitized and truncated to a valid value. */
export function doubtLabel(reason: string): Record<string, string> {
  const characters = [...reason.replace(/\p{Cc}/gu, ' ')];
  while (Buffer.byteLength(characters.join('')) > MAX_LABEL_VALUE_BYTES) characters.pop();
  return { [DOUBT_LABEL]: characters.join('') };
}

/** Throws if the volume is doubtful. Call it before any operation that serves or copies the volume's data. */
export function refuseDoubtful(record: VolumeRecord): void {
  const reason = doubtOf(record);
  if (reason === null) return;
  throw new ArchipelagoError('conflict', `${record.kind} '${record.name}' is doubtful since a recovery: ${reason}`, {
    hint:
      'examine it with `archipelago volume check`; ' +
      'then serve it as it is with `archipelago volume accept`, or remove it',
  });
}
