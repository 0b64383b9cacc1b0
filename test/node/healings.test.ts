import { expect, it } from 'vitest';
import { Healings } from '../../src/node/data/healings.ts';

it('evicts everything before it adopts a stamp that it has not followed, and nothing for the same stamp', () => {
  const calls: (string | null)[] = [];
  const diskCache = { setStamp: (stamp: string | null) => calls.push(stamp) } as never;
  const healings = new Healings({ evictAll: () => calls.push('evict'), diskCache }, { dropAll: () => 0 }, 'id');
  healings.setStamp('0/1');
  for (const stamp of ['0/1', '0/2', null, null]) healings.skipTo(stamp);
  expect(calls).toEqual(['id/0/1', 'id/0/1', 'evict', 'id/0/2', 'evict', null, 'evict', null]);
});
