import { describe, expect, it } from 'vitest';
import { fillSector, SECTOR_BYTES } from '../../chaos/checkers/never-torn-nor-foreign.ts';
import { ReferenceDisk } from '../../chaos/sim/volume/reference-disk.ts';

describe('a snapshot of a sector with the durable write 1 and the unflushed write 2', () => {
  it.for([
    { isReported: true, isEvicted: true, isRewritten: false, possible: [1, 2] },
    { isReported: true, isEvicted: false, isRewritten: false, possible: [2] },
    { isReported: false, isEvicted: true, isRewritten: false, possible: [2] },
    { isReported: true, isEvicted: true, isRewritten: true, possible: [3] },
  ])(
    'may lack only an evicted write whose loss was reported: %j',
    ({ isReported, isEvicted, isRewritten, possible }) => {
      const disk = ReferenceDisk.of(new Map([[0, 1]]));
      const write = (id: number) => disk.endChange(disk.beginChange(0, 1, id), true, false);
      write(2);
      if (isReported) disk.giveUp();
      disk.reopened();
      const words = new Uint32Array(SECTOR_BYTES / 4);
      fillSector(words, 0, 2, 0);
      disk.settle(0, words, false);
      if (isRewritten) write(3);

      const possibleValues = disk.beginSnapshot([0]);
      if (isEvicted) disk.forgetPages();
      expect(possibleValues().get(0)).toEqual(possible);
    },
  );
});
