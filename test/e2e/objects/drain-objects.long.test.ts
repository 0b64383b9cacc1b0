/** A drain of the node that owns the object index, with real daemons. */
import { expect, it } from 'vitest';
import { startCluster } from '../../../chaos/process/cluster.ts';
import { indexOwner, requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { eventually } from '../../../chaos/process/wait.ts';
import { atTestEnd } from '../support/processes.ts';

it('a drained node serves objects without taking the index back, and can be removed', async () => {
  const cluster = await startCluster(atTestEnd);
  const service = await serveObjects(cluster, 'box');
  const drained = indexOwner(cluster)!;
  const place = cluster.names.indexOf(drained);
  const expectServedAt = (node: number) =>
    eventually('the container is served', async () => {
      const response = await requestObject(service, node, 'box', { method: 'HEAD', timeoutMs: 60_000 });
      return typeof response !== 'string' && response.status === 204;
    });
  await cluster.json('node', 'drain', drained);
  await expectServedAt(place);
  const next = indexOwner(cluster)!;
  expect(next).not.toBe(drained);
  await cluster.json('cluster', 'remove', drained);
  await expectServedAt(cluster.names.indexOf(next));
});
