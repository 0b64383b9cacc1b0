/**
 * The GC scope of a volume is the set of records whose maps can name an object or page that the volume wrote: the
 * volume, its snapshots, and all their descendants. A record lists the volumes in whose scopes it lies, so a scope
 * stays complete when records between them are removed.
 *
 * Every command that gives a new record the root of another must use `scopeOfClone` or copy that record's `gcScope`.
 * Otherwise GC deletes the new record's data.
 */
import { type Generation, type PageRef, type VolumeId, wasEnabled } from '../../base/index.ts';
import { incarnationOf } from '../incarnations.ts';
import { refusal } from '../lookup.ts';
import type { GcScope, VolumeRecord } from '../records.ts';
import type { State } from '../state.ts';

/** A clone at a greater depth shares the scope of its ancestor at this depth, which includes its own. */
const MAX_PATH = 8;

type ScopeField = Pick<VolumeRecord, 'gcScope'>;

/** Returns the id under which the members of a scope list it in their paths. */
export function scopeIdOf({ path }: GcScope): VolumeId {
  return path.at(-1) as VolumeId;
}

/** The functions below must be called directly before the new record gets its id. */
export function scopeOfNewVolume(state: State): ScopeField {
  return wasEnabled(state.level, 'gcScopes') ? { gcScope: newScope(state, []) } : {};
}

export function scopeOfSnapshot({ gcScope }: VolumeRecord): ScopeField {
  return gcScope === undefined ? {} : { gcScope };
}

export function scopeOfClone(state: State, { id, gcScope }: VolumeRecord): ScopeField {
  return gcScope === undefined ? {} : { gcScope: { ...newScope(state, gcScope.path), source: id } };
}

/**
 * The map of a stored object is either built in `generation`, or is that of a hidden snapshot. In the second case the
 * clone is a descendant of that snapshot.
 */
export function scopeOfObjectClone(state: State, generation: Generation, root: PageRef | null): ScopeField {
  if (!wasEnabled(state.level, 'gcScopes') || root === null) return scopeOfNewVolume(state);
  if (root.generation === generation) return { gcScope: { ...newScope(state, []), source: 'object' } };
  // No scoped cycle deletes anything that an earlier incarnation wrote.
  if (incarnationOf(root.generation) !== incarnationOf(generation)) return {};
  const [id] = state.indexes.hiddenSnapshotsAt(root);
  const snapshot = id === undefined ? undefined : state.volume(id);
  if (snapshot === undefined)
    throw refusal('conflict', 'the object was deleted while it was being cloned', 'try again');
  return scopeOfClone(state, snapshot.record);
}

function newScope(state: State, ancestors: readonly VolumeId[]): GcScope {
  const { nextVolumeId, nextGeneration } = state.nextNumbers();
  return { path: [...ancestors, nextVolumeId].slice(0, MAX_PATH), firstGeneration: nextGeneration };
}
