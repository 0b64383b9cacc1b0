/** Commands for garbage collection (GC) of unreferenced objects. */
import { ArchipelagoError } from '../base/index.ts';
import { command } from './command.ts';
import { checkTime, quote } from './names.ts';
import { begunCycle, collectionRecord, counter, errorBody, freed, livenessEpoch, node, time } from './records.ts';

export function suspendedCollection(): ArchipelagoError {
  return new ArchipelagoError(
    'conflict',
    'nothing is collected, since the registry lacks something that the store has',
    {
      hint: 'take in what the store has first: archipelago gc adopt',
    },
  );
}

export const collectionCommands = {
  /** Returns the number of the next cycle. A running cycle may already have passed the caller's garbage. */
  requestCollection: command({}, counter, (state) => state.wantCollection().wanted),

  /** Starts a cycle and supersedes any running one. It is harmless if the superseded cycle keeps running. */
  beginCollection: command(
    { node, livenessEpoch, startedAt: time },
    begunCycle,
    (state, { node, livenessEpoch, startedAt }) => {
      checkTime(startedAt);
      const known = state.node(node);
      if (known?.livenessEpoch !== livenessEpoch) {
        throw new ArchipelagoError(
          'stale-epoch',
          `node ${quote(node)} is not there under liveness epoch ${livenessEpoch}: its processes have restarted`,
        );
      }
      const before = state.collection();
      if (before.suspended) throw suspendedCollection();
      const cycle = before.cycle + 1;
      state.putCollection({ ...before, cycle, running: { cycle, node, livenessEpoch, startedAt } });
      return { cycle, ...state.nextNumbers() };
    },
  ),

  finishCollection: command(
    { cycle: counter, finishedAt: time, ...freed, error: errorBody.nullable() },
    collectionRecord,
    (state, { cycle, finishedAt, error, freedObjects, freedBytes }) => {
      checkTime(finishedAt);
      const before = state.collection();
      const { running, totals } = before;
      if (running?.cycle !== cycle)
        throw new ArchipelagoError('stale-epoch', `cycle ${cycle} is not the one that runs: another was begun since`);
      const { node, startedAt } = running;
      return state.putCollection({
        ...before,
        running: null,
        last: { cycle, node, startedAt, finishedAt, freedObjects, freedBytes, error },
        totals: {
          cycles: totals.cycles + 1,
          freedObjects: totals.freedObjects + freedObjects,
          freedBytes: totals.freedBytes + freedBytes,
        },
      });
    },
  ),
};
