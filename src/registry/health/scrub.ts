/** The state of the scrub, which verifies stored data. It is in the registry so that any leader can continue a run. */
import { z } from 'zod';
import { PAST_FEATURES, wasEnabled } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal } from '../lookup.ts';
import { checkTime } from '../names.ts';
import { counter, errorBody, type Frozen, generation, time } from '../records.ts';
import type { State } from '../state.ts';
import { dropUnusedDamage } from './damage.ts';

const damage = z.strictObject({
  /** `version` is an older version of an object. */
  kind: z.enum(['object', 'version', 'snapshot', 'volume']),
  /** An object is named `/ACCOUNT/CONTAINER/NAME`. */
  name: z.string(),
  version: z.string().optional(),
  problem: z.string(),
  /** The id of the damaged volume or snapshot, if the run has a `nextVolumeId`. */
  volumeId: counter.optional(),
});

const findings = z.strictObject({
  /** Includes older versions. */
  objects: counter,
  snapshots: counter,
  /** Snapshots, and objects that are copies of snapshots, with data that has no stored hash. */
  unhashedSnapshots: counter,
  bytes: counter,
  damagedCount: counter,
  /** The first ones. */
  damaged: z.array(damage),
});

const progress = z.strictObject({
  /** All before the byte `offset` of the item `key` has been verified. */
  position: z.strictObject({ stage: z.enum(['objects', 'snapshots', 'clones']), key: z.string(), offset: counter }),
  /** The first damaged blocks of objects, for which the last stage searches the maps of volumes. */
  damagedBlocks: z.array(z.strictObject({ generation, index: counter })),
  findings,
});

export const scrubRecord = z.strictObject({
  /** The number of the latest run. */
  run: counter,
  running: z
    .strictObject({
      startedAt: time,
      isPeriodic: z.boolean(),
      /** At the start. The run may miss the snapshots from this id on. */
      nextVolumeId: counter.optional(),
      progress,
      /** Why the run is stalled. The leader tries again later. */
      error: errorBody.nullable(),
    })
    .nullable(),
  /** The last complete run. */
  last: z
    .strictObject({
      run: counter,
      startedAt: time,
      finishedAt: time,
      findings,
      nextVolumeId: counter.optional(),
    })
    .nullable(),
  /** Set if the latest run was canceled. */
  canceledAt: time.nullable(),
});

export type ScrubDamage = Frozen<z.output<typeof damage>>;
export type ScrubProgress = Frozen<z.output<typeof progress>>;
export type ScrubRecord = Frozen<z.output<typeof scrubRecord>>;

export const NO_SCRUB: ScrubRecord = { run: 0, running: null, last: null, canceledAt: null };

export const SCRUB_START: ScrubProgress = {
  position: { stage: 'objects', key: '', offset: 0 },
  damagedBlocks: [],
  findings: { objects: 0, snapshots: 0, unhashedSnapshots: 0, bytes: 0, damagedCount: 0, damaged: [] },
};

export const hasVolumeIds = ({ damaged }: ScrubProgress['findings']) => damaged.some((each) => 'volumeId' in each);

export const scrubCommands = {
  /**
   * Returns the number of the run that serves the request. An operator's request replaces a periodic run, whose
   * findings may be days old. It joins the run of an earlier request, which continues at once if it is stalled.
   */
  beginScrub: command(
    { startedAt: time, isPeriodic: z.boolean() },
    counter,
    (state, { startedAt, isPeriodic }) => {
      checkTime(startedAt);
      const before = state.scrub();
      const { running } = before;
      if (running !== null && isPeriodic) return before.run;
      if (running?.isPeriodic === false) return state.putScrub({ ...before, running: { ...running, error: null } }).run;
      const ids = wasEnabled(state.level, 'scrubIds') && { nextVolumeId: state.nextNumbers().nextVolumeId };
      const started = { startedAt, isPeriodic, ...ids, progress: SCRUB_START, error: null };
      return state.putScrub({ ...before, run: before.run + 1, running: started, canceledAt: null }).run;
    },
    PAST_FEATURES.scrub,
  ),

  /** The progress is absolute, so a late command of a previous leader only makes the run repeat some work. */
  recordScrub: command(
    { run: counter, progress, error: errorBody.nullable() },
    counter,
    (state, { run, progress, error }) =>
      state.putScrub({ ...state.scrub(), running: { ...runningScrub(state, run), progress, error } }).run,
    PAST_FEATURES.scrub,
  ),

  finishScrub: command(
    { run: counter, finishedAt: time, findings },
    counter,
    (state, { run, finishedAt, findings }) => {
      checkTime(finishedAt);
      const { startedAt, nextVolumeId } = runningScrub(state, run);
      const last = { run, startedAt, finishedAt, findings, ...(nextVolumeId !== undefined && { nextVolumeId }) };
      dropUnusedDamage(state);
      return state.putScrub({ ...state.scrub(), running: null, last }).run;
    },
    PAST_FEATURES.scrub,
  ),

  cancelScrub: command(
    { run: counter, canceledAt: time },
    counter,
    (state, { run, canceledAt }) => {
      checkTime(canceledAt);
      runningScrub(state, run);
      return state.putScrub({ ...state.scrub(), running: null, canceledAt }).run;
    },
    PAST_FEATURES.scrub,
  ),
};

function runningScrub(state: State, run: number): NonNullable<ScrubRecord['running']> {
  const { run: latest, running } = state.scrub();
  if (running === null || latest !== run) throw refusal('conflict', `scrub ${run} is no longer running`);
  return running;
}
