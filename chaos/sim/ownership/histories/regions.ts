/** Histories of a takeover, which fences only the hot regions. */
import { COOLING_INTERVAL_MS, LINGER_INTERVALS } from '../../../../src/volume/serving/hot-set.ts';
import { REGION_BUGS } from '../bugs/regions.ts';
import type { History } from './history.ts';

const COOLING_MS = (LINGER_INTERVALS + 2) * COOLING_INTERVAL_MS;

export const REGION_HISTORIES: readonly History[] = [
  {
    rule: 'a mark counts only if no successor has read the log',
    bug: REGION_BUGS.markIsNotConfirmed,
    fence: 'copy',
    async run(script) {
      // The overwrite leaves the object open.
      for (const write of [1, 2]) await script.write('a', write);
      await script.pass(COOLING_MS);
      await script.submitHeld('a', 3);
      await script.takeover('a', 'b');
      await script.read('b');
      await script.land('a');
      await script.read('b');
    },
  },
  {
    rule: 'a region stays hot while a change is in flight',
    bug: REGION_BUGS.coolsWithChange,
    async run(script) {
      await script.write('a', 1);
      await script.submitHeldOverwrite('a', 2);
      await script.pass(COOLING_MS);
      await script.takeover('a', 'b');
      await script.read('b');
      await script.land('a');
      await script.read('b');
    },
  },
  {
    rule: 'zeroing marks its region',
    bug: REGION_BUGS.zeroingDoesNotMark,
    async run(script) {
      await script.write('a', 1);
      await script.pass(COOLING_MS);
      script.holdWrites('a');
      void script.trim('a', 0, 1);
      await script.rest();
      await script.takeover('a', 'b');
      await script.read('b');
      await script.land('a');
      await script.read('b');
    },
  },
];
