import { expect, it } from 'vitest';
import { fillSector, SECTOR_BYTES } from '../../chaos/checkers/never-torn-nor-foreign.ts';
import { ReferenceDisk } from '../../chaos/sim/volume/reference-disk.ts';

it.for([
  ['write loss read', 'evict', [1, 2]],
  ['write loss read', 'read', [2]],
  ['write loss read', 'loss', [2]],
  ['write read', 'evict', [2]],
  ['write loss read write', 'evict', [3]],
  ['write loss flush read', 'evict', [2]],
  ['write loss read snapshot', 'evict', [2]],
] as const)(
  'a snapshot after "%s", with "%s" before it is durable, has one of the writes %j',
  ([before, during, possible]) => {
    let id = 1;
    const disk = ReferenceDisk.of(new Map([[0, id]]));
    const steps = {
      write: () => disk.endChange(disk.beginChange(0, 1, ++id), true, false),
      flush: () => disk.endFlush(disk.now()),
      snapshot: () => disk.beginSnapshot([0])(),
      evict: () => disk.forgetPages(),
      loss() {
        disk.giveUp();
        disk.reopened();
      },
      read() {
        const words = new Uint32Array(SECTOR_BYTES / 4);
        fillSector(words, 0, id, 0);
        disk.checkRead(0, words, disk.now());
      },
    };
    for (const step of before.split(' ')) steps[step as keyof typeof steps]();
    const possibleValues = disk.beginSnapshot([0]);
    steps[during]();
    expect(possibleValues().get(0)).toEqual(possible);
  },
);
