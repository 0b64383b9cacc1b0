/**
 * Doubtful volumes: a recovery kept them but could not verify their data. They are not served until an operator
 * decides. The flag is a label, so that it also works at feature level 3. The label's value lists the reasons.
 */
import { ArchipelagoError, DOUBT_LABEL, MAX_LABEL_VALUE_BYTES } from '../../base/index.ts';
import type { VolumeRecord } from '../records.ts';

/** A volume with this reason cannot be opened at all, so that an empty log never replaces the missing one. */
export const LOG_IS_MISSING = 'its log is missing';

const SEPARATOR = '; ';
const ELLIPSIS = '...';

/** Returns all reasons why the volume is doubtful, or null. */
export function allDoubtsOf({ labels }: Pick<VolumeRecord, 'labels'>): string | null {
  return labels[DOUBT_LABEL] ?? null;
}

/** Like `allDoubtsOf`, but returns `LOG_IS_MISSING` alone if it is a reason. It is then the label's first one. */
export function doubtOf(record: Pick<VolumeRecord, 'labels'>): string | null {
  const doubts = allDoubtsOf(record);
  return doubts?.startsWith(LOG_IS_MISSING + SEPARATOR) ? LOG_IS_MISSING : doubts;
}

/** Returns the record's reasons other than `LOG_IS_MISSING`, or null. */
export function otherDoubtsOf(record: VolumeRecord): string | null {
  const reasons = allDoubtsOf(record)?.split(SEPARATOR) ?? [];
  return joinDoubts(...reasons.filter((reason) => reason !== LOG_IS_MISSING));
}

/**
 * Returns the distinct reasons as one, or null. A reason must never replace another: the operator, or the return of a
 * log, would settle only the last one. Earlier reasons must come first, because a label truncates the end.
 */
export function joinDoubts(...doubts: readonly (string | null)[]): string | null {
  const reasons = new Set(doubts.flatMap((doubt) => doubt?.split(SEPARATOR) ?? []));
  const first = reasons.delete(LOG_IS_MISSING) ? [LOG_IS_MISSING] : [];
  return [...first, ...reasons].join(SEPARATOR) || null;
}

/**
 * Returns the reason for a recovered record whose import or restore is pending, or null. It may have finished since. A
 * staged volume can start as a clone, and has the blocks of its source until the restore overwrites them.
 */
export function importDoubtOf({ importer, staged }: VolumeRecord): string | null {
  if (importer === null) return null;
  if (staged) return 'its restore may not have finished, so it may be incomplete or show data of another volume';
  return 'its import or restore may not have finished, so it may be incomplete';
}

/**
 * Returns the reason for a recovered record whose shrink is pending, or null. A recovery must not resume that shrink:
 * the volume may have grown since, and then has valid data beyond that end.
 */
export function shrinkDoubtOf({ zeroFromBytes }: VolumeRecord): string | null {
  if (zeroFromBytes === null) return null;
  return `its shrink to ${zeroFromBytes} bytes had not finished, so a grow or a larger clone may show old data`;
}

/** Returns the label for a reason, sanitized and truncated to a valid value. */
export function doubtLabel(reason: string): Record<string, string> {
  const characters = [...reason.replace(/\p{Cc}/gu, ' ')];
  const end = Buffer.byteLength(characters.join('')) > MAX_LABEL_VALUE_BYTES ? ELLIPSIS : '';
  while (Buffer.byteLength(characters.join('') + end) > MAX_LABEL_VALUE_BYTES) characters.pop();
  return { [DOUBT_LABEL]: characters.join('') + end };
}

/** Throws if the volume is doubtful. Call it before any operation that serves or copies the volume's data. */
export function refuseDoubtful(record: VolumeRecord): void {
  const reason = allDoubtsOf(record);
  if (reason === null) return;
  throw new ArchipelagoError('conflict', `${record.kind} '${record.name}' is doubtful since a recovery: ${reason}`, {
    hint:
      'examine it with `archipelago volume check`; ' +
      'then serve it as it is with `archipelago volume accept`, or remove it',
  });
}
