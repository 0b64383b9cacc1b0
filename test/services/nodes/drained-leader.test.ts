import { expect, test } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { nextTurn, silentLog } from '../../../src/base/index.ts';
import { DrainedLeader } from '../../../src/services/nodes/drained-leader.ts';

const FIT = { alive: true, isConnected: true, match: 9, drainState: 'serving', reaches: true };

/** `a` is elected, and no transfer succeeds. Returns the transfers that it requests, as `TARGET@SECOND`. */
async function transfersWithin(seconds: number, b: object, c: object = {}, isDrained = true) {
  const clock = new ManualClock();
  const voters = new Map(Object.entries({ b: { ...FIT, ...b }, c: { ...FIT, ...c } }));
  const transfers: string[] = [];
  let second = 0;
  const raft = {
    status: () => ({ leader: 'a' }),
    coreStatus: () => ({ configuration: { voters: ['a', 'b', 'c'] }, commitIndex: 9, progress: voters }),
    transferLeadership: (to: string) => transfers.push(`${to}@${second}`),
  };
  const links = {
    isConnected: (name: string) => voters.get(name)!.isConnected,
    call: async (name: string, method: 'drainState' | 'reaches') => voters.get(name)![method],
  };
  new DrainedLeader({
    node: 'a',
    config: { raft: { electionTimeoutMs: 1000 }, lease: { durationMs: 2000 } },
    registry: { node: (name) => voters.get(name) as never },
    raft: () => raft as never,
    links: () => links as never,
    isDrained: () => isDrained,
    isHung: () => false,
    clock,
    log: silentLog,
  }).leaderChanged(true);
  while (second++ < seconds) {
    clock.advance(1000);
    await nextTurn();
  }
  return transfers;
}

test('a drained leader lets failovers finish, and then tries each successor with growing pauses', async () => {
  expect(await transfersWithin(60, {})).toEqual(['b@4', 'c@9', 'b@19', 'c@39']);
  expect(await transfersWithin(10, {}, {}, false)).toEqual([]);
});

test.each([
  { alive: false },
  { isConnected: false },
  { match: 8 },
  { drainState: 'standby' },
  { drained: 'maintenance' },
  { voter: false },
  { reaches: false },
])('a voter with %o is no successor', async (flaw) => {
  expect(await transfersWithin(6, flaw)).toEqual([expect.stringMatching(/^c@/)]);
  expect(await transfersWithin(6, flaw, flaw)).toEqual([]);
});
