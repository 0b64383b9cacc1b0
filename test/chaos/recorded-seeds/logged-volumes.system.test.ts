/** The planted bugs in the write log of a served volume, at their recorded seeds. */
import { MODEL_LOGGED } from '../../../chaos/sim/model/logged.ts';
import { VOLUME_LOGGED } from '../../../chaos/sim/volume/logged.ts';
import { itCatchesBugsAtRecordedSeeds } from '../seeds.ts';

itCatchesBugsAtRecordedSeeds(VOLUME_LOGGED);
itCatchesBugsAtRecordedSeeds(MODEL_LOGGED);
