/** The model scenario for skipped GC scans at fixed seeds: clean runs, and each planted bug. */
import { MODEL_IDLE } from '../../../chaos/sim/model/idle.ts';
import { itCatchesBugsAtRecordedSeeds, itReaches } from '../seeds.ts';

itReaches(MODEL_IDLE, 10, ['checked skip', 'discard', 'revert', 'store is full', 'kill and restart', 'elect']);
itCatchesBugsAtRecordedSeeds(MODEL_IDLE);
