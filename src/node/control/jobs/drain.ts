/** Gives away what this node owns, many volumes at a time. */
import { ArchipelagoError, type Clock, type Log, withTimeout } from '../../../base/index.ts';
import type { ResultOf } from '../../../rpc/index.ts';
import type { NodeMethods } from '../../protocol.ts';
import type { DataChild } from '../data-child.ts';

/** Handovers and releases under way at a time: each mostly waits for disks and Raft. */
const PARALLEL = 8;
/** After this long the rest is left, for whoever asks again. */
const DRAIN_TIMEOUT_MS = 15_000;
/** None is begun so shortly before that: it would move between two requests, and be counted by neither. */
const HANDOVER_MS = 5000;

export interface Drained {
  /** Volumes that are no longer owned here. */
  readonly moved: number;
  readonly left: number;
}

export interface DrainOptions {
  readonly child: Pick<DataChild, 'request'>;
  /** Nodes that can take volumes. */
  readonly targets: readonly string[];
  /** This node's own clients are gone for good. */
  readonly last: boolean;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * Volumes with clients are handed over, so that those wait as little as possible; the others are released with
 * everything synced, and so are all of them when there is no node to take them and `last` says that nobody will attach
 * here again. Who stops then leaves the rest to be recovered as after a crash.
 */
export async function drain({ child, targets, last, clock, log }: DrainOptions): Promise<Drained> {
  const owned = await child.request('owned', {});
  const deadlineMs = clock.nowMs() + DRAIN_TIMEOUT_MS;
  const queue = owned.map((volume, place) => ({ ...volume, place, refusals: 0 }));
  let moved = 0;
  const work = async (): Promise<void> => {
    for (let volume = queue.shift(); volume; volume = queue.shift()) {
      if (clock.nowMs() >= deadlineMs - (last ? 0 : HANDOVER_MS)) return;
      const { id, clients } = volume;
      const target = targets[(volume.place + volume.refusals) % Math.max(1, targets.length)];
      if (clients > 0 && target === undefined && !last) continue;
      const gone =
        clients > 0 && target !== undefined
          ? child.request('handOver', { id, to: target })
          : child.request('release', { id });
      try {
        await withTimeout(gone, deadlineMs - clock.nowMs(), clock);
        moved++;
      } catch (error) {
        const code = error instanceof ArchipelagoError ? error.code : null;
        // The volume has got another owner meanwhile, or the target has not taken it.
        if (code === 'stale-epoch' && !(await child.request('owned', {})).some((each) => each.id === id)) moved++;
        else if (code === 'unavailable' && ++volume.refusals < targets.length) queue.push(volume);
        else log.warn({ volume: id, error: String(error) }, 'a volume could not be given away');
      }
    }
  };
  await Promise.all(Array.from({ length: PARALLEL }, work));
  return { moved, left: owned.length - moved };
}

/** Asks a node to drain as often as something moves, and fails when anything is left. */
export async function drainWhole(
  ask: () => Promise<ResultOf<NodeMethods, 'drain'>>,
): Promise<{ node: string; moved: number }> {
  for (let before = 0; ; ) {
    const { node, moved, left = 0 } = await ask();
    before += moved;
    if (left === 0) return { node, moved: before };
    if (moved === 0) throw undrained(node, before, left);
  }
}

function undrained(node: string, moved: number, left: number): ArchipelagoError {
  const volumes = left === 1 ? 'a volume' : `${left} volumes`;
  return new ArchipelagoError('unavailable', `node ${node} still has ${volumes}; ${moved} were moved`, {
    hint: 'see whether other nodes are up, with `archipelago cluster status`, and why they took no more, in its log',
  });
}
