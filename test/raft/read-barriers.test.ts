/** A read barrier must cover every write that was acknowledged before its call. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { nextTurn } from '../../src/base/index.ts';
import { ReadBarriers } from '../../src/raft/read-barriers.ts';

it('a late barrier waits for the next request, and then until its index is applied', async () => {
  let context = 0;
  const barriers = new ReadBarriers(
    new ManualClock(),
    () => undefined,
    () => ++context,
    1000,
  );
  const passed: string[] = [];
  for (const name of ['early', 'late']) {
    void barriers.add(1000).then(() => passed.push(name));
    barriers.submit();
  }
  barriers.handleResponse({ context: 1, index: 5 } as never, 5);
  barriers.handleResponse({ context: 2, index: 6 } as never, 5);
  await nextTurn();
  expect(passed).toEqual(['early']);
  barriers.applied(6);
  await nextTurn();
  expect(passed).toEqual(['early', 'late']);
});
