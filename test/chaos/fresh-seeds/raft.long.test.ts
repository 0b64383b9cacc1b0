/** The raft scenario from a random base seed, and the search for its planted bugs. */
import { expect, it } from 'vitest';
import { Violation } from '../../../chaos/checkers/checker.ts';
import { BUGS } from '../../../chaos/sim/raft/bugs/index.ts';
import { RAFT } from '../../../chaos/sim/raft/scenario.ts';
import { RaftSimulation } from '../../../chaos/sim/raft/simulation.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(RAFT, 1000);
itFindsBugsBySearch(RAFT, 2000);

it.each([
  // Affects both votes and entries.
  ['acknowledges-before-fsync', 'committed-survives', 'one-leader-a-term'],
  ['follower-applies-at-once', 'committed-survives'],
  ['read-before-applied', 'linearizability'],
  ['acknowledges-before-commit', 'linearizability'],
  ['retries-apply-twice', 'applied-once'],
  ['applied-index-ahead-of-state', 'states-agree'],
  ['membership-without-joint', 'membership-safety'],
  ['compaction-forgets-membership', 'memberships-agree'],
  ['pre-vote-ignores-log', 'pre-votes'],
  ['stale-fsync-credited', 'committed-survives'],
  ['timeout-called-refusal', 'applied-once'],
  ['torn-batch-counts', 'recovery'],
  ['commits-older-term-by-counting', 'committed-survives'],
])('within 300 seeds from another base, the first checker that catches %s is %s', async (name, ...checkers) => {
  const bug = BUGS.find((each) => each.name === name);
  if (bug === undefined) throw new Error(`no bug ${name}`);
  for (let seed = 6001; seed <= 6300; seed++) {
    const found: unknown = await new RaftSimulation(seed, bug).run().catch((error: unknown) => error);
    if (!(found instanceof Violation)) continue;
    expect(checkers).toContain(found.checker);
    return;
  }
  expect.fail('no run detected the bug');
});
