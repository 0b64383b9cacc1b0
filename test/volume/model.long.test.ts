/**
 * Random histories of served volumes on the simulated disk, compared with a reference model. Verified:
 *
 * - Acknowledged writes survive a process crash, and flushed writes survive a power failure. Unflushed data is then old
 *   or new, never torn or foreign.
 * - Snapshots never change, and hold the writes acknowledged at their snapshot point. Clones are independent.
 * - Overlapping I/O is linearizable for each sector.
 * - Full and failing disks lose no acknowledged write, and no flush succeeds after a failed sync.
 * - GC removes nothing that any of this needs, and eventually removes everything unreferenced.
 *
 * Not verified: ownership between nodes, and leases.
 */
import { describe, expect, test } from 'vitest';
import { VolumeSimulation } from '../../chaos/sim/volume/simulation.ts';

const STEPS = 700;
const SEEDS = Number(process.env['VOLUME_MODEL_SEEDS'] ?? 12);
const FIRST = Number(process.env['VOLUME_MODEL_FIRST_SEED'] ?? 1);

describe.each([
  { faults: false, name: 'a disk that works' },
  { faults: true, name: 'a disk that fills up and fails' },
])('volumes on $name', ({ faults }) => {
  test('match the reference disk', async () => {
    let [ios, merges, extents, collected] = [0, 0, 0, 0];
    for (let seed = FIRST; seed < FIRST + SEEDS; seed++) {
      const world = new VolumeSimulation({ seed, steps: STEPS, faults });
      await world.run().catch((error: unknown) => {
        throw new Error(`seed ${seed}, faults ${faults}`, { cause: error });
      });
      ios += world.ios;
      merges += world.merges;
      extents += world.extentsFound;
      collected += world.collected;
    }
    expect(ios).toBeGreaterThan(SEEDS * 500);
    expect(merges).toBeGreaterThan(SEEDS);
    expect(extents).toBeGreaterThan(SEEDS * 10);
    expect(collected).toBeGreaterThan(SEEDS * 10);
  });
});

test('unflushed writes may be lost in a power failure, even if the next owner paused before opening', async () => {
  for (let seed = FIRST; seed < FIRST + SEEDS; seed++) {
    // Often enough for the two to coincide.
    await new VolumeSimulation({ seed, steps: 200, faults: false, deaths: 0.1, failovers: 0.1 })
      .run()
      .catch((error: unknown) => {
        throw new Error(`seed ${seed}`, { cause: error });
      });
  }
});
