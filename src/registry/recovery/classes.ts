/** The storage classes of a recovered registry. The store's list is current, and the registry's may be stale. */
import { z } from 'zod';
import { DEFAULT_CLASS, FEATURES } from '../../base/index.ts';
import { inheritClass } from '../classes/classes.ts';
import { classOf, classRecord, isMoveSnapshot } from '../classes/records.ts';
import { command } from '../command.ts';
import { refusal, storedVolumeOf } from '../lookup.ts';
import { volumeId, volumeRecord } from '../records.ts';
import type { State } from '../state.ts';
import { putMove, snapshotsMovedWith, withClass } from '../volumes/moves.ts';

export const classAdoptionCommands = {
  /** Replaces the list of classes. The users of a class that it drops need `adoptClass`. */
  adoptClasses: command(
    { classes: z.array(classRecord) },
    z.null(),
    (state, { classes }) => {
      requireAdoption(state);
      for (const name of [...state.classes.keys()].sort()) state.removeClass(name);
      for (const record of classes) state.putClass(record);
      return null;
    },
    FEATURES.classes,
  ),

  /** Sets the class of a volume and of its snapshots, and moves no data. */
  adoptClass: command(
    { id: volumeId, class: z.string() },
    volumeRecord,
    (state, { id, class: given }) => {
      requireAdoption(state);
      const volume = storedVolumeOf(state, id);
      const { formerClasses = [], ...record } = volume.record;
      const className = inheritClass(state, given, null);
      for (const snapshot of snapshotsMovedWith(state, record))
        state.putVolume({ ...snapshot, record: withClass(snapshot.record, className) });
      const { nextGeneration } = state.nextNumbers();
      // An open generation must stay in its class, unless that is gone, and so has none of its objects.
      const former = [...formerClasses, { class: classOf(record), below: nextGeneration }].filter(
        (each) => each.class === DEFAULT_CLASS || state.classes.has(each.class),
      );
      return putMove(state, { ...volume, record: { ...withClass(record, className), formerClasses: former } });
    },
    FEATURES.classes,
  ),
};

/** The lost history may have reversed a move, so none continues. The caller must close all generations. */
export function dropMoves(state: State): void {
  for (const { id } of [...state.indexes.nameOrder.records()]) {
    const volume = storedVolumeOf(state, id);
    const { move, formerClasses, ...record } = volume.record;
    if (isMoveSnapshot(record.name)) state.removeVolume(id);
    else if ((move ?? formerClasses) !== undefined) state.putVolume({ ...volume, record });
  }
}

function requireAdoption(state: State): void {
  if (!state.gc().suspended) throw refusal('conflict', 'the adoption has ended');
}
