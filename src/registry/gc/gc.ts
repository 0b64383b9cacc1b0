/** Commands for garbage collection (GC) of unreferenced objects. */

import { ArchipelagoError, PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { pendingReservation } from '../generations.ts';
import { ownedVolume, update } from '../lookup.ts';
import { checkTime, quote } from '../names.ts';
import {
  counter,
  epoch,
  errorBody,
  freed,
  gcCycleStart,
  gcRecord,
  generation,
  livenessEpoch,
  node,
  sweepPosition,
  time,
  volumeId,
  volumeRecord,
} from '../records.ts';
import { dropRemovalsBefore, withoutScopedFailure } from './removals.ts';
import { addToTotals } from './totals.ts';

export function gcSuspendedError(): ArchipelagoError {
  return new ArchipelagoError(
    'conflict',
    'nothing is collected, since the registry lacks something that the store has',
    {
      hint: 'take in what the store has first: archipelago gc adopt',
    },
  );
}

export const gcCommands = {
  /**
   * Closes the generations before the owner's naming generation, which takeovers and aborted snapshots leave open. The
   * owner must have stored a checkpoint under `naming`. Does nothing if a snapshot has closed them, or is in progress.
   */
  closeEarlierGenerations: command(
    { id: volumeId, epoch, naming: generation },
    volumeRecord,
    (state, { id, epoch, naming }) => {
      const volume = ownedVolume(state, id, epoch);
      const { record } = volume;
      const place = record.openGenerations.indexOf(naming);
      if (place <= 0 || pendingReservation(record) !== null) return record;
      return update(state, volume, { openGenerations: record.openGenerations.slice(place) });
    },
    PAST_FEATURES.gcPreparation,
  ),

  /** Returns the number of the next cycle. A running cycle may already have passed the caller's garbage. */
  requestCollection: command({}, counter, (state) => state.requestGc().wanted),

  /**
   * Starts a cycle and supersedes any running one, or resumes it if it has recorded a position. A resumed cycle keeps
   * its number, so later requests still get a whole cycle. It is harmless if the previous process keeps running.
   */
  beginCollection: command(
    { node, livenessEpoch, startedAt: time },
    gcCycleStart,
    (state, { node, livenessEpoch, startedAt }) => {
      checkTime(startedAt);
      const known = state.node(node);
      if (known?.livenessEpoch !== livenessEpoch) {
        throw new ArchipelagoError(
          'stale-epoch',
          `node ${quote(node)} is not there under liveness epoch ${livenessEpoch}: its processes have restarted`,
        );
      }
      const { hasLeftovers: _, ...before } = state.gc();
      if (before.suspended) throw gcSuspendedError();
      if (before.running?.position !== undefined) {
        const { cycle, position } = before.running;
        state.putGc({ ...state.gc(), running: { ...before.running, node, livenessEpoch } });
        return { cycle, ...state.nextNumbers(), position };
      }
      const cycle = before.cycle + 1;
      state.putGc({ ...before, cycle, running: { cycle, node, livenessEpoch, startedAt } });
      return { cycle, ...state.nextNumbers() };
    },
  ),

  /** Records how far a cycle has swept. Does nothing if it has ended. */
  advanceCollection: command(
    { cycle: counter, position: sweepPosition },
    gcRecord,
    (state, { cycle, position }) => {
      const before = state.gc();
      const { running } = before;
      return running?.cycle === cycle ? state.putGc({ ...before, running: { ...running, position } }) : before;
    },
    PAST_FEATURES.gcScopes,
  ),

  finishCollection: command(
    { cycle: counter, finishedAt: time, ...freed, error: errorBody.nullable() },
    gcRecord,
    (state, { cycle, finishedAt, error, freedObjects, freedBytes }) => {
      checkTime(finishedAt);
      const before = state.gc();
      const { running, totals } = before;
      if (running?.cycle !== cycle)
        throw new ArchipelagoError('stale-epoch', `cycle ${cycle} is not the one that runs: another was begun since`);
      const { node, startedAt } = running;
      if (error === null) dropRemovalsBefore(state, cycle);
      return state.putGc({
        ...(error === null ? withoutScopedFailure(before) : before),
        running: null,
        last: { cycle, node, startedAt, finishedAt, freedObjects, freedBytes, error },
        totals: addToTotals(totals, { freedObjects, freedBytes }),
      });
    },
  ),
};
