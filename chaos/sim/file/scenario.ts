/** Volumes over the file driver, whose file calls go to a simulated disk. */

import type { Scenario } from '../scenario.ts';
import { drawAgedOptions } from '../volume/aged.ts';
import { runVolumes } from '../volume/scenario.ts';
import type { SimulationOptions } from '../volume/setting.ts';
import { FileBackend } from './backend.ts';
import { AGED_BUGS, BUGS, type FileBug } from './bugs.ts';

export const FILE = fileScenario('file', BUGS, () => ({}));
export const FILE_AGED = fileScenario('file-aged', AGED_BUGS, drawAgedOptions);

function fileScenario(
  name: string,
  bugs: readonly FileBug[],
  optionsOf: (seed: number) => Partial<SimulationOptions>,
): Scenario {
  return {
    name,
    bugs,

    canHave(seed, bugName) {
      const bug = bugs.find(({ name }) => name === bugName);
      const { losesWrites, isShared, stallsClaims } = diskOf(seed);
      return (
        isShared === (bug?.isShared === true) &&
        (losesWrites || !bug?.losesWrites) &&
        (stallsClaims || !bug?.stallsClaims)
      );
    },

    run(seed, bugName) {
      const bug = bugs.find(({ name }) => name === bugName);
      // A bug in the coverage of a flush shows only if the next flush comes before another write.
      const often = { flushes: seed % 2 === 0 ? 0 : 0.3, cutTakeovers: 0.1 };
      const disk = diskOf(seed);
      return runVolumes(seed, {
        ...often,
        ...optionsOf(seed),
        ground: new FileBackend({ ...disk, plant: bug?.calls }),
        ...(disk.losesWrites && { faults: true }),
        ...(bug?.hooks && { hooks: bug.hooks }),
      });
    },
  };
}

/** The kind of disk depends on the seed alone, so a run without a planted bug is the control for the run with it. */
function diskOf(seed: number): Record<'losesWrites' | 'isShared' | 'isNfs' | 'stallsClaims' | 'neverBlocks', boolean> {
  return {
    neverBlocks: Math.floor(seed / 3000) % 2 === 1,
    losesWrites: seed % 3 === 0,
    isShared: seed % 3 === 1,
    isNfs: seed % 6 === 4,
    stallsClaims: seed % 6 === 5,
  };
}
