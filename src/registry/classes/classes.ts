/** The commands that add and remove storage classes, and the rule by which a new record gets its class. */
import { z } from 'zod';
import { DEFAULT_CLASS, FEATURES, plural, shortList } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal, storedVolumeOf } from '../lookup.ts';
import { quote } from '../names.ts';
import type { VolumeRecord } from '../records.ts';
import type { State } from '../state.ts';
import { classRecord } from './records.ts';

const name = z.string();

export const classCommands = {
  /** The store must have accepted the class. A repetition opens a closed class again. */
  addClass: command(
    { name, pool: z.string(), s3Name: classRecord.shape.s3Name },
    classRecord,
    (state, { name, pool, s3Name }) => state.putClass({ name, pool, ...(s3Name !== undefined && { s3Name }) }),
    FEATURES.classes,
  ),

  /** Refuses all further uses of an unused class. */
  closeClass: command(
    { name },
    z.null(),
    (state, { name }) => {
      refuseUsedClass(name, usersOf(state, name));
      const record = state.classes.get(name);
      if (record !== undefined) state.putClass({ ...record, isClosed: true });
      return null;
    },
    FEATURES.classes,
  ),

  /** The store must have dropped the class. Does nothing if it was added again since. */
  removeClass: command(
    { name },
    z.null(),
    (state, { name }) => {
      if (state.classes.get(name)?.isClosed) state.removeClass(name);
      return null;
    },
    FEATURES.classes,
  ),
};

/** The class given, else that of the source, else the default one. Throws unless that class takes new volumes. */
export function inheritClass(state: State, given: string | undefined, source: VolumeRecord | null): string | undefined {
  if (given === undefined) return source?.class;
  if (given === DEFAULT_CLASS) return undefined;
  const record = state.classes.get(given);
  if (record === undefined)
    throw refusal('not-found', `there is no class ${quote(given)}`, 'list them with `archipelago class ls`');
  if (record.isClosed)
    throw refusal('conflict', `the class ${quote(given)} is being removed`, 'see `archipelago class ls`');
  return given;
}

/** `users` must include those in the trash. */
export function refuseUsedClass(className: string, users: readonly VolumeRecord[]): void {
  if (users.length === 0) return;
  const volumes = users.filter(({ kind }) => kind === 'volume');
  const named = (volumes.length > 0 ? volumes : users).toSorted((a, b) => a.id - b.id);
  const names = named.map(({ name, trashed }) => (trashed ? `${quote(trashed.name)} (in the trash)` : quote(name)));
  throw refusal(
    'in-use',
    `the class ${quote(className)} is used by ${plural(named.length, named[0]!.kind)}: ${shortList(names)}`,
    'move each with `archipelago volume move`, and restore or purge those in the trash',
  );
}

function usersOf(state: State, className: string): VolumeRecord[] {
  return state.indexes.byClass.ids(className).map((id) => storedVolumeOf(state, id).record);
}
