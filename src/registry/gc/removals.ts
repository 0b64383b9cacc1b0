/** Removal records: the maps that were removed, and whose garbage a scoped GC cycle has yet to delete. */

import { z } from 'zod';
import { FEATURES, PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { logEpochOf, logOf } from '../generations.ts';
import { incarnationOf } from '../incarnations.ts';
import { checkTime } from '../names.ts';
import {
  counter,
  errorBody,
  freed,
  type GcRecord,
  gcRecord,
  node,
  time,
  type VolumeRecord,
  volumeId,
} from '../records.ts';
import type { State } from '../state.ts';
import { addToTotals } from './totals.ts';

/** Further removals are left to the full scan. */
export const MAX_REMOVALS = 10_000;

/** Arranges for GC to collect the map of a record that is being removed or reverted. */
export function retireMap(state: State, record: VolumeRecord): void {
  const { gcScope: scope, kind, root } = record;
  // A recovery may have lost or adopted members of an earlier incarnation's family, so its scopes are not reliable.
  const isReliable = incarnationOf(scope?.path[0] ?? 0) === incarnationOf(state.nextNumbers().nextVolumeId);
  if (scope === undefined || !isReliable || state.removals.size >= MAX_REMOVALS) {
    state.requestGc();
    return;
  }
  const { source } = scope;
  state.putRemoval({
    id: logOf(record),
    root,
    hasLog: kind === 'volume' && logEpochOf(record) > 0,
    scope,
    hasOrphans: source === 'object' || (source !== undefined && state.volume(source) === undefined),
    cycle: state.gc().cycle,
  });
}

/** Drops the records of the removals that precede a full scan. */
export function dropRemovalsBefore(state: State, cycle: number): void {
  const covered = [...state.removals.values()].filter((removal) => removal.cycle < cycle);
  // All replicas must report their changes in the same order.
  for (const removal of covered.sort((a, b) => a.id - b.id)) state.dropRemoval(removal);
}

export function withoutScopedFailure({ scopedFailure: _, ...record }: GcRecord): GcRecord {
  return record;
}

export const removalCommands = {
  /**
   * Records the end of a scoped cycle. Such a cycle needs no command to start, and may overlap a full scan. After the
   * outcomes `partial` and `failed`, a full scan takes over.
   */
  finishRemovals: command(
    {
      ids: z.array(volumeId),
      outcome: z.enum(['complete', 'partial', 'failed', 'cancelled']),
      node,
      startedAt: time,
      finishedAt: time,
      ...freed,
    },
    gcRecord,
    (state, { ids, outcome, node, startedAt, finishedAt, freedObjects, freedBytes }) => {
      const result = { node, startedAt, finishedAt, freedObjects, freedBytes };
      checkTime(startedAt);
      checkTime(finishedAt);
      const removals = [...new Set(ids)].flatMap((id) => state.removals.get(id) ?? []);
      for (const removal of removals) state.dropRemoval(removal);
      const before = outcome === 'failed' ? state.requestGc() : state.gc();
      const { totals, running, wanted } = before;
      const hasSucceeded = outcome === 'complete' || outcome === 'partial';
      // The removed map may be the damaged one that stopped the last full scan.
      const hasScanFailed = before.last?.error != null && before.last.error.code !== 'cancelled';
      const hasLeftovers = outcome === 'partial' || hasScanFailed || removals.some(({ hasOrphans }) => hasOrphans);
      // A client that waits for a full scan compares cycle numbers, and the failure of a scan must stay visible.
      const isNumbered = running === null && wanted <= before.cycle && !hasScanFailed && outcome !== 'cancelled';
      const cycle = before.cycle + 1;
      return state.putGc({
        ...(hasSucceeded ? withoutScopedFailure(before) : before),
        ...(isNumbered && { cycle, last: { cycle, ...result, error: null, removals: ids.length } }),
        totals: addToTotals(totals, { freedObjects, freedBytes }),
        ...(hasLeftovers && outcome !== 'cancelled' && { hasLeftovers: true as const }),
      });
    },
    PAST_FEATURES.gcScopes,
  ),

  /** Records why a scoped cycle has failed. Its removals stay, for another attempt or for `finishRemovals`. */
  failRemovals: command(
    { node, finishedAt: time, removals: counter, error: errorBody },
    gcRecord,
    (state, { node, finishedAt, removals, error }) => {
      checkTime(finishedAt);
      return state.putGc({ ...state.gc(), scopedFailure: { node, finishedAt, removals, error } });
    },
    FEATURES.scopedGcFailures,
  ),
};
