/**
 * Lists the block objects that a journal references, whether or not its records are valid. Replay yields one state, but
 * the state after a power failure cannot be predicted: a record that drops or replaces an entry may be lost. GC
 * therefore treats every block object that any record references as reachable.
 */
import { ArchipelagoError, type Generation, type VolumeId } from '../../base/index.ts';
import { objectsOf } from './entry.ts';
import { decodeRecords, parseSegment } from './segment.ts';
import { type KeysChange, type LoggedChange, recordedEntry } from './types.ts';

/**
 * Skips segments below `fromSegment`, the header's segment, which are obsolete. Includes frames outside the chain, such
 * as those after a torn frame. Passes a table's changes to `visitKeys`. Throws `corrupt` or `unsupported-version`.
 */
export function visitJournalReferences(
  segments: readonly { readonly number: number; readonly bytes: Uint8Array }[],
  volume: VolumeId,
  fromSegment: number,
  visit: (generation: Generation, index: number) => void,
  visitKeys: (record: KeysChange) => void = rejectKeyChanges,
): void {
  for (const { number, bytes } of segments) {
    if (number < fromSegment) continue;
    const segment = parseSegment(bytes, volume, number);
    const changes: LoggedChange[] = [];
    for (const frame of [...segment.frames, ...segment.survivors]) decodeRecords(segment, frame, changes);
    for (const change of changes) {
      if (change.kind === 'keys') visitKeys(change);
      if (change.kind !== 'plain' && change.kind !== 'partial') continue;
      for (const { generation, index } of objectsOf(recordedEntry(change))) visit(generation, index);
    }
  }
}

function rejectKeyChanges(): never {
  throw new ArchipelagoError('corrupt', 'the journal of a volume contains table records');
}
