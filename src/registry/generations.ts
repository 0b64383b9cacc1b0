/**
 * A volume's footprint in the store: its log and its open generations.
 *
 * A generation is open while a map may still gain a reference to an object or page of it. GC skips the objects of open
 * generations. Only a command that rules out new references closes a generation: the snapshot after its snapshot point,
 * a release after draining, `closeEarlierGenerations` after a checkpoint, the removal of the volume, or a revert.
 *
 * The end of an ownership alone closes nothing. The previous owner may only be paused, and its appends to the log are
 * valid until the next owner has taken the log over.
 */
import type { Epoch, Generation, VolumeId } from '../base/index.ts';
import type { VolumeRecord } from './records.ts';

/** Returns the id of the volume's log in the store. */
export function logOf({ id, reverted }: VolumeRecord): VolumeId {
  return reverted?.logId ?? id;
}

/** Returns the epoch of the log's last takeover, or 0 before its first owner. */
export function logEpochOf({ epoch, reverted }: VolumeRecord): Epoch {
  return reverted?.epoch === epoch ? (0 as Epoch) : epoch;
}

/** Returns the generation reserved for a snapshot that the current owner may be taking, or null. */
export function pendingReservation({ owner, reservation }: VolumeRecord): Generation | null {
  return reservation !== null && owner?.epoch === reservation.epoch ? reservation.generation : null;
}

/** Returns the open generations plus `generation`, which was just allocated and is therefore the highest. */
export function withOpen({ openGenerations }: VolumeRecord, generation: Generation): readonly Generation[] {
  return [...openGenerations, generation];
}

/** Returns all generations that may have objects that are not referenced yet. */
export function openGenerationsOf({ openGenerations, uploads = [] }: VolumeRecord): readonly Generation[] {
  return [...openGenerations, ...uploads];
}

/** Returns a description of any inconsistency between a record's generations and its other fields, or null. */
export function generationProblem(record: VolumeRecord, nextGeneration: Generation): string | null {
  const { openGenerations, owner, clean, kind } = record;
  for (const list of [openGenerations, record.uploads ?? []]) {
    for (const [place, generation] of list.entries()) {
      if (generation < 1 || generation >= nextGeneration) return 'an open generation was never allocated';
      if (place > 0 && generation <= (list[place - 1] as Generation)) return 'its open generations are out of order';
    }
  }
  if (record.uploads !== undefined && kind !== 'table') return 'it has uploads but is not the object index';
  if (owner !== null && openGenerations.length === 0) return 'it has an owner and no open generation';
  if ((clean || kind === 'snapshot') && openGenerations.length > 0) return 'it is clean but has an open generation';
  const pending = pendingReservation(record);
  if (pending !== null && !openGenerations.includes(pending)) return 'a generation is reserved but not open';
  return null;
}
