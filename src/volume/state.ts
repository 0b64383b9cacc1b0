/**
 * Derives the state of a volume in this process from its fields. In any state, a session with a previous owner may
 * still be ending. Until it has ended it may be the target, and it returns the I/O that it receives.
 */
import { assert } from '../base/index.ts';
import type { RemoteVolume } from './forwarding/remote-volume.ts';
import type { ServedVolume } from './serving/served-volume.ts';

/**
 * | state | `served` | `remote` | `target` | `stopped` |
 * |---|---|---|---|---|
 * | `idle`: unused on this node, or waiting for an owner | | | | |
 * | `opened`: its map is open, and it admits no I/O yet | set | | | |
 * | `serving`, as the owner | set | | `served` | |
 * | `stopped`, for maintenance | set, unless it could not be opened | | | true |
 * | `connecting` to its owner | | set | | |
 * | `forwarding` to its owner | | set | `remote` | |
 */
export type ServingState = 'idle' | 'opened' | 'serving' | 'stopped' | 'connecting' | 'forwarding';

export interface VolumeParts {
  readonly served: ServedVolume | null;
  readonly remote: RemoteVolume | null;
  /** The current destination of I/O; null while I/O is held. */
  readonly target: ServedVolume | RemoteVolume | null;
  readonly stopped: boolean;
}

/** Asserts that the parts are consistent. */
export function stateOf({ served, remote, target, stopped }: VolumeParts): ServingState {
  assert(
    target === null || target === served || target === remote,
    'the target is the served volume or the current session',
  );
  assert(!stopped || target === null || target !== served, 'a stopped volume accepts no I/O');
  if (stopped) return 'stopped';
  if (served !== null) return target === served ? 'serving' : 'opened';
  if (remote !== null) return target === null ? 'connecting' : 'forwarding';
  return 'idle';
}
