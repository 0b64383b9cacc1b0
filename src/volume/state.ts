/**
 * What this process does with a volume, by what is set of it. In each state a session with an owner of before may still
 * be ending; until then it may be the target, and gives back what it gets.
 */
import { assert } from '../base/index.ts';
import type { RemoteVolume } from './forwarding/remote-volume.ts';
import type { ServedVolume } from './serving/served-volume.ts';

/**
 * | state | `served` | `remote` | `target` | `stopped` |
 * |---|---|---|---|---|
 * | `idle`: nobody here needs it, or its owner is looked for | | | | |
 * | `opened`: its map is open, and shrunk space is dropped before anything is served | set | | | |
 * | `serving`, as the owner | set | | `served` | |
 * | `stopped`, for maintenance | set | | | true |
 * | `connecting` to its owner | | set | | |
 * | `forwarding` to its owner | | set | `remote` | |
 */
export type VolumeState = 'idle' | 'opened' | 'serving' | 'stopped' | 'connecting' | 'forwarding';

export interface VolumeParts {
  readonly served: ServedVolume | null;
  readonly remote: RemoteVolume | null;
  /** Who takes I/O now; null: it is held. */
  readonly target: ServedVolume | RemoteVolume | null;
  readonly stopped: boolean;
}

/** Fails for parts that do not go together. */
export function stateOf({ served, remote, target, stopped }: VolumeParts): VolumeState {
  assert(target === null || target === served || target === remote, 'I/O goes to who is known to serve the volume');
  assert(
    !stopped || (served !== null && target !== served),
    'only what is served here is stopped, and takes nothing then',
  );
  if (stopped) return 'stopped';
  if (served !== null) return target === served ? 'serving' : 'opened';
  if (remote !== null) return target === null ? 'connecting' : 'forwarding';
  return 'idle';
}
