/**
 * What of the store belongs to a volume: its log, and which generations are open.
 *
 * A generation is open while a map may still come to name an object or page of it that is not named now: its objects
 * are left alone by collection. It is closed by a command of an owner who knows that nobody names by it any more: the
 * snapshot that followed its cut, the release after which everything had been drained, the removal of the volume, or
 * its return to a snapshot. The end of an ownership by itself closes nothing: what the former owner, who may only have
 * been paused, still appends to the log counts until the next one has taken the log over.
 */
import type { Epoch, Generation, VolumeId } from '../base/index.ts';
import type { VolumeRecord } from './records.ts';

/** By which id the store has the volume's log. */
export function logOf({ id, reverted }: VolumeRecord): VolumeId {
  return reverted?.logId ?? id;
}

/** Under which epoch that log was taken over last; 0 before its first owner. */
export function logEpochOf({ epoch, reverted }: VolumeRecord): Epoch {
  return reverted?.epoch === epoch ? (0 as Epoch) : epoch;
}

/** The generation that was reserved for a snapshot that the present owner may be making; null when there is none. */
export function pendingReservation({ owner, reservation }: VolumeRecord): Generation | null {
  return reservation !== null && owner?.epoch === reservation.epoch ? reservation.generation : null;
}

/** With a generation that was given out just now, and so is the highest. */
export function withOpen({ openGenerations }: VolumeRecord, generation: Generation): readonly Generation[] {
  return [...openGenerations, generation];
}

/** All by which something may be named that nothing refers to yet. */
export function openGenerationsOf({ openGenerations, uploads = [] }: VolumeRecord): readonly Generation[] {
  return [...openGenerations, ...uploads];
}

/** Whether the generations of a record fit with the rest of it, or what is wrong. */
export function generationProblem(record: VolumeRecord, nextGeneration: Generation): string | null {
  const { openGenerations, owner, clean, kind } = record;
  for (const list of [openGenerations, record.uploads ?? []]) {
    for (const [place, generation] of list.entries()) {
      if (generation < 1 || generation >= nextGeneration) return 'an open generation was never given out';
      if (place > 0 && generation <= (list[place - 1] as Generation)) return 'its open generations are out of order';
    }
  }
  if (record.uploads !== undefined && kind !== 'table') return 'it is no table and has uploads';
  if (owner !== null && openGenerations.length === 0) return 'it has an owner and no open generation';
  if ((clean || kind === 'snapshot') && openGenerations.length > 0)
    return 'it was left clean, and a generation is open';
  const pending = pendingReservation(record);
  if (pending !== null && !openGenerations.includes(pending)) return 'a generation is reserved and not open';
  return null;
}
