/** A handover that outlasts its ownership while it waits for the link to its target. */
import { expect, it } from 'vitest';
import { cluster, handOver, ownedByA } from '../ownership-support.ts';

it('fails a handover whose ownership has ended before the link is up', async () => {
  await ownedByA();
  cluster.cut('a', 'b');
  const result = Promise.allSettled([handOver('a', 'b')]);
  await cluster.turns();
  cluster.expire('a');
  await cluster.turns();
  cluster.restore('a', 'b');
  expect(await cluster.until(result)).toMatchObject([{ reason: { code: 'stale-epoch' } }]);
});
