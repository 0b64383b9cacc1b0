/** The leader of a large group delays forwarded requests only while many members send them. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import type { Term } from '../../src/raft/core/types.ts';
import { BARRIER_BATCHING, ForwardedRequests, PROPOSAL_BATCHING } from '../../src/raft/forwarded-requests.ts';

function newBatcher(batching = PROPOSAL_BATCHING) {
  const clock = new ManualClock();
  const batches: string[] = [];
  const forwarded = new ForwardedRequests(clock, batching, (batch) =>
    batches.push(batch.map(({ from }) => from).join('')),
  );
  const send = (members: Iterable<string>) => {
    for (const from of members) forwarded.add({ type: 'propose', from, to: 'leader', term: 1 as Term, entries: [] });
  };
  return { clock, batches, send };
}

it('batches the proposals of a crowd in order, and never delays two proposers', () => {
  const { clock, batches, send } = newBatcher();
  send('abacda');
  expect(batches.splice(0)).toEqual(['a', 'b', 'a']);
  clock.advance(25);
  send('ef');
  expect(batches.splice(0)).toEqual(['cda']);
  clock.advance(25);
  send('g');
  expect(batches).toEqual(['ef', 'g']);
});

it.each([
  [20, 'proposers', 80, PROPOSAL_BATCHING],
  [300, 'proposers', 250, PROPOSAL_BATCHING],
  [300, 'readers', 25, BARRIER_BATCHING],
])('follows %i %s with one window of %i ms', (length, _, windowMs, batching) => {
  const { clock, batches, send } = newBatcher(batching);
  send(Array.from({ length }, (_, place) => `n${place}`));
  clock.advance(25);
  batches.length = 0;
  send('a');
  clock.advance(windowMs - 1);
  expect(batches).toEqual([]);
  clock.advance(1);
  send('b');
  expect(batches).toEqual(['a', 'b']);
});
