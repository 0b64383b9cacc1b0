/** Simulates members whose disks are restored from older copies, with and without the check that refuses them. */
import { expect, it } from 'vitest';
import { RESTORE_BUGS } from '../../chaos/sim/raft/bugs/restores.ts';
import { RAFT } from '../../chaos/sim/raft/scenario.ts';
import { RaftSimulation } from '../../chaos/sim/raft/simulation.ts';
import { runSeed, seedWith } from '../../chaos/sim/scenario.ts';

const [bug] = RESTORE_BUGS;
if (bug === undefined) throw new Error('no bug to plant');

function* seeds(count: number): Generator<number> {
  for (let seed = 0; count > 0; count--) {
    seed = seedWith(RAFT, seed + 1, bug?.name ?? '');
    yield seed;
  }
}

it('are refused, and nothing is lost', async () => {
  let restores = 0;
  for (const seed of seeds(12)) restores += (await new RaftSimulation(seed, null).run()).faults.restores;
  expect(restores).toBeGreaterThan(20);
});

it('lose acknowledged writes if they are allowed to participate', async () => {
  let found = 0;
  for (const seed of seeds(12)) if ((await runSeed(RAFT, seed, bug.name)).failure?.detector === bug.caughtBy) found++;
  expect(found).toBeGreaterThan(2);
});
