/** The volume scenario on a store like RADOS, where a write log acknowledges small writes. */
import { Prng } from '../../../src/base/index.ts';
import { drawLogging } from '../logging.ts';
import type { Scenario } from '../scenario.ts';
import { drawAgedOptions } from './aged.ts';
import { WRITE_LOG_BUGS } from './bugs/write-log.ts';
import { runOnSimulatedStore } from './scenario.ts';

export const VOLUME_LOGGED: Scenario = {
  name: 'volume-logged',
  bugs: WRITE_LOG_BUGS,
  run(seed, bugName) {
    const bug = WRITE_LOG_BUGS.find(({ name }) => name === bugName);
    return runOnSimulatedStore(seed, {
      ...(seed % 3 === 0 && { ...drawAgedOptions(seed), isOld: false }),
      isPlaced: seed % 7 === 0,
      logging: drawLogging(new Prng(seed).fork().fork().fork()),
      ...(bug && { hooks: bug.hooks }),
    });
  },
};
