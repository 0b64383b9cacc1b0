/** The leader of a large group delays forwarded proposals only while many members propose. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import type { Term } from '../../src/raft/core/types.ts';
import { ForwardedRequests } from '../../src/raft/forwarded-requests.ts';

it('batches the proposals of a crowd in order, and never delays two proposers', () => {
  const clock = new ManualClock();
  const batches: string[] = [];
  const forwarded = new ForwardedRequests(clock, (batch) => batches.push(batch.map(({ from }) => from).join('')));
  const propose = (members: string) => {
    for (const from of members) forwarded.add({ type: 'propose', from, to: 'leader', term: 1 as Term, entries: [] });
  };
  propose('abacda');
  expect(batches.splice(0)).toEqual(['a', 'b', 'a']);
  clock.advance(25);
  propose('ef');
  expect(batches.splice(0)).toEqual(['cda']);
  clock.advance(25);
  propose('g');
  expect(batches).toEqual(['ef', 'g']);
});
