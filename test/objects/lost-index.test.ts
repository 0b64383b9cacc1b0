import { expect, it } from 'vitest';
import { OwnerCluster } from './owner-cluster.ts';
import { settle } from './support.ts';

it('a response that waits for the lease fails as soon as its node has lost the index', async () => {
  const cluster = new OwnerCluster();
  const node = cluster.start('a', 1000);
  await node.createContainer();
  cluster.clock.advance(1000);
  let outcome: unknown = null;
  node.owner.handle('giveUpGraves', {}).catch((error: unknown) => {
    outcome = error;
  });
  await settle();
  expect(outcome).toBeNull();
  cluster.expire(node);
  await settle();
  expect(outcome).toMatchObject({ code: 'timeout' });
});
