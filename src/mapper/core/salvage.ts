/** Reads the remains of a journal that `replay.ts` rejects. Only for repairs: the result may have gaps. */
import { ArchipelagoError, type VolumeId } from '../../base/index.ts';
import type { JournalTail } from './journal.ts';
import { decodeRecords, parseSegment } from './segment.ts';
import type { LoggedChange } from './types.ts';

/**
 * Returns the records of all intact frames in order, except those that a later segment declares void. Throws
 * `unsupported-version`.
 */
export function salvageChanges(
  segments: readonly { readonly number: number; readonly bytes: Uint8Array }[],
  volume: VolumeId,
  fromSegment: number,
): LoggedChange[] {
  const bySegment: LoggedChange[][] = [];
  let tail: JournalTail | null = null;
  for (const { number, bytes } of segments.toSorted((a, b) => b.number - a.number)) {
    if (number < fromSegment || (tail !== null && number > tail.segment)) continue;
    const segment = unlessCorrupt(() => parseSegment(bytes, volume, number));
    const length = tail?.segment === number ? tail.length : Number.POSITIVE_INFINITY;
    tail = segment?.header?.predecessor ?? null;
    if (segment === null) continue;
    const changes: LoggedChange[] = [];
    for (const frame of [...segment.frames, ...segment.survivors])
      if (frame.end <= length) unlessCorrupt(() => decodeRecords(segment, frame, changes));
    bySegment.push(changes);
    if (segment.header !== null && tail === null) break;
  }
  return bySegment.reverse().flat();
}

/** Returns null if `read` throws `corrupt`. */
export function unlessCorrupt<Result>(read: () => Result): Result | null {
  try {
    return read();
  } catch (error) {
    if (error instanceof ArchipelagoError && error.code === 'corrupt') return null;
    throw error;
  }
}
