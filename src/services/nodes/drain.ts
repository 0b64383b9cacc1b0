/** Hands over or releases the volumes that this node owns, several at a time. */
import type { JobControl } from '../../api/jobs/job.ts';
import { ArchipelagoError, type Clock, type Log, withTimeout } from '../../base/index.ts';
import type { DataChild } from '../../cluster/data-child.ts';
import type { NodeMethods } from '../../cluster/protocol.ts';
import type { ResultOf } from '../../rpc/index.ts';

/** The number of handovers and releases in flight. Each mostly waits for disks and Raft. */
const PARALLEL = 8;
/** After this time, the remaining volumes are left for the next request. */
export const DRAIN_TIMEOUT_MS = 15_000;
/** No handover starts this close to the deadline: it would finish between two requests, and neither would count it. */
const HANDOVER_MS = 5000;

export interface DrainResult {
  /** The number of volumes that this node no longer owns. */
  readonly moved: number;
  readonly left: number;
}

export interface DrainOptions {
  readonly child: Pick<DataChild, 'request'>;
  /** The nodes that can accept volumes. */
  readonly targets: readonly string[];
  /** The drained nodes, which get a volume only if no target accepts it. */
  readonly fallbacks?: readonly string[];
  /** No handover starts once it returns false. */
  readonly isWanted?: () => boolean;
  /** True if this node is stopping, and its clients are disconnected. */
  readonly last: boolean;
  /** Its signal lets the handovers in flight finish, and starts no more. */
  readonly task?: Pick<JobControl, 'signal' | 'progress'> | undefined;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * Hands over volumes that have clients, to minimize their I/O pause, and syncs and releases the others. With `last` and
 * without a target, it releases all volumes. Those that a stopping node still owns are recovered as after a crash.
 */
export async function drain(options: DrainOptions): Promise<DrainResult> {
  const { child, targets, fallbacks = [], isWanted = () => true, last, task, clock, log } = options;
  const owned = await child.request('owned', {});
  const deadlineMs = clock.nowMs() + DRAIN_TIMEOUT_MS;
  const queue = owned.map((volume, index) => ({ ...volume, index, refusals: 0 }));
  let moved = 0;
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
  const work = async (): Promise<void> => {
    for (let volume = queue.shift(); volume; volume = queue.shift()) {
      if (task?.signal.aborted || !isWanted() || clock.nowMs() >= deadlineMs - (last ? 0 : HANDOVER_MS)) return;
      if (task) task.progress = { done: moved, total: owned.length, unit: 'volumes' };
      const { id, epoch, clients } = volume;
      const ownership = { id, ...(epoch !== undefined && { epoch }) };
      const choices = volume.refusals < targets.length ? targets : fallbacks;
      const target = choices[(volume.index + volume.refusals) % Math.max(1, choices.length)];
      if (clients > 0 && target === undefined && !last) continue;
      const moving =
        clients > 0 && target !== undefined
          ? child.request('handOver', { ...ownership, to: target })
          : child.request('release', ownership);
      try {
        await withTimeout(moving, deadlineMs - clock.nowMs(), clock);
        moved++;
      } catch (error) {
        const code = error instanceof ArchipelagoError ? error.code : null;
        // Another node has acquired the volume meanwhile, or the target has refused it.
        if (code === 'stale-epoch' && !(await child.request('owned', {})).some((each) => each.id === id)) moved++;
        else if (code === 'unavailable' && ++volume.refusals < targets.length + fallbacks.length) queue.push(volume);
        else log.warn({ volume: id, error: String(error) }, 'could not hand over or release a volume');
      }
    }
  };
  await Promise.all(Array.from({ length: PARALLEL }, work));
  return { moved, left: owned.length - moved };
}

/**
 * Repeats a drain request while volumes move. Fails if any are left. `request` receives the number of volumes that
 * earlier batches have moved. A cancellation leaves those on their new nodes.
 */
export async function drainCompletely(
  request: (before: number) => Promise<ResultOf<NodeMethods, 'drain'>>,
  job?: Pick<JobControl, 'signal' | 'progress'>,
): Promise<{ node: string; moved: number }> {
  for (let before = 0; ; ) {
    const { node, moved, left } = await request(before);
    before += moved;
    if (job) job.progress = { done: before, total: before + left, unit: 'volumes' };
    if (left === 0) return { node, moved: before };
    job?.signal.throwIfAborted();
    if (moved === 0) throw incompleteDrain(node, before, left);
  }
}

function incompleteDrain(node: string, moved: number, left: number): ArchipelagoError {
  const volumes = left === 1 ? 'a volume' : `${left} volumes`;
  return new ArchipelagoError('unavailable', `node ${node} still has ${volumes}; ${moved} were moved`, {
    hint:
      'check with `archipelago cluster status` that other nodes are up; ' +
      `the log of ${node} shows why the handovers failed; \`archipelago node resume ${node}\` ends the drain`,
  });
}
