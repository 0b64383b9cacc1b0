import { expect, it } from 'vitest';
import type { Clock } from '../../../../src/base/index.ts';
import type { DataChannel } from '../../../../src/node/control/data-child.ts';
import { MountCheck } from '../../../../src/node/control/membership/mount-check.ts';
import { realClock, until } from '../../../net/hosts.ts';

/** A node's first letter stands for its host. */
function mountCheck(reachable: string[], failing: string[] = []) {
  const tried: string[] = [];
  const rounds: (() => void)[] = [];
  const clock: Clock = {
    ...realClock,
    setTimer(_, round) {
      rounds.push(round);
      return { cancel: () => undefined };
    },
  };
  const check = new MountCheck({
    self: 'a0',
    reachable: () => reachable,
    member: (name) => ({ name, peerId: name, controlAddresses: [`/dns4/${name[0]}/tcp/7001`] }),
    change: async (node) => {
      tried.push(node);
      if (failing.includes(node)) throw new Error('the store is not open');
    },
    clock,
    end: () => expect.unreachable(),
  });
  return { tried, rounds, begin: () => check.begin({ request: async () => [] } as unknown as DataChannel) };
}

it('tries two nodes of other hosts, and then no more', async () => {
  const { tried, rounds, begin } = mountCheck(['a1', 'b1', 'c1', 'd1']);
  await begin();
  expect([tried, rounds]).toEqual([['b1', 'c1'], []]);
});

it('continues after checks on its own host or failed ones, when other nodes connect', async () => {
  const reachable = ['a1', 'a2', 'a3'];
  const { tried, rounds, begin } = mountCheck(reachable, ['b1']);
  await begin();
  reachable.push('b1', 'c1', 'd1');
  rounds[0]!();
  await until('the second round', () => rounds.length === 2);
  rounds[1]!();
  await until('the third round', () => tried.length === 5);
  expect(tried).toEqual(['a1', 'a2', 'b1', 'c1', 'd1']);
});
