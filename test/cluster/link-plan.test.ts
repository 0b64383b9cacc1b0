import { expect, it } from 'vitest';
import { planLinks } from '../../src/cluster/link-plan.ts';
import { drainCandidates } from '../../src/services/nodes/drain-candidates.ts';

const names = (count: number) => Array.from({ length: count }, (_, place) => `n${place}`);
const topology = { voters: names(7), leader: 'n0' };

function standing(self: string, members: string[], view: Parameters<typeof planLinks>[2]): string[] {
  const choose = planLinks(self, members, view);
  return members.filter((peer) => peer !== self && choose(peer).policy !== 'on-demand');
}

it('gives a learner standing links to the voters and the leader only, and a voter to all', () => {
  expect(standing('n500', names(1024), topology)).toEqual(names(7));
  expect(standing('n500', names(1024), { ...topology, leader: 'n9' })).toEqual([...names(7), 'n9']);
  expect(standing('n3', names(1024), topology)).toHaveLength(1023);
});

it('takes the first members for voters until it knows any', () => {
  expect(standing('n50', names(65), { voters: [], leader: null })).toEqual(names(7));
});

it("slows the keep-alives of a large cluster, except among voters and on the leader's links", () => {
  const factor = (self: string, peer: string, count: number) =>
    planLinks(self, names(count), topology)(peer).keepAliveFactor;
  expect([factor('n1', 'n99', 256), factor('n1', 'n99', 1024), factor('n99', 'n1', 1024)]).toEqual([1, 4, 4]);
  expect([factor('n1', 'n2', 1024), factor('n0', 'n99', 1024), factor('n99', 'n0', 1024)]).toEqual([1, 1, 1]);
});

it('drains to nodes with a lease whose links are dormant, spread over the cluster', () => {
  const links = { isConnected: (name: string) => name === 'n0', isDormant: (name: string) => name !== 'n1' };
  const nodes = (count: number) => names(count).map((name) => ({ name, alive: name !== 'n2' }));
  expect(drainCandidates('n4', nodes(6), links)).toEqual(['n0', 'n3', 'n5']);
  const firstRound = (self: string) => drainCandidates(self, nodes(300), links).slice(0, 15);
  expect(firstRound('n10').filter((name) => Number(name.slice(1)) < 100).length).toBeLessThanOrEqual(6);
  expect(firstRound('n10').filter((name) => firstRound('n11').includes(name))).toEqual([]);
});
