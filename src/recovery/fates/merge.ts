/** The three-way merge of an adoption: a newer value applies, unless the value has also changed since the recovery. */
import { isDeepStrictEqual } from 'node:util';
import type { Registry } from '../../registry/index.ts';

export interface States<State = Registry> {
  /** The state that the recovery started from. */
  readonly base: State;
  /** A later state of the lost cluster, which was not available to the recovery. */
  readonly newer: State;
  readonly current: State;
}

/** Returns true if `current` must take from `newer` the value that `read` selects. */
export function takesNewer<State>({ base, newer, current }: States<State>, read: (state: State) => unknown): boolean {
  const before = read(base);
  return !isDeepStrictEqual(read(newer), before) && isDeepStrictEqual(read(current), before);
}
