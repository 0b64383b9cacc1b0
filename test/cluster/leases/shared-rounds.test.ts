/** Renewals share quorum rounds, but never one that started before them. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { nextTurn } from '../../../chaos/sim/turns.ts';
import { SharedRounds } from '../../../src/cluster/leases/shared-rounds.ts';

it('starts one round per interval, each after the calls that it serves', async () => {
  const clock = new ManualClock();
  const rounds: (() => void)[] = [];
  const shared = new SharedRounds(clock, 50, () => new Promise((resolve) => rounds.push(resolve)));
  const served: string[] = [];
  const renew = (name: string) => void shared.next().then(() => served.push(name));
  for (const name of ['a', 'b', 'c']) renew(name);
  clock.advance(50);
  await nextTurn();
  renew('d');
  expect(rounds).toHaveLength(2);
  rounds[0]?.();
  await nextTurn();
  expect(served).toEqual(['a']);
  rounds[1]?.();
  await nextTurn();
  expect(served).toEqual(['a', 'b', 'c']);
});
