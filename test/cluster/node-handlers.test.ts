import { expect, test, vi } from 'vitest';
import { addressedTo, type NodeHandlersOptions, nodeHandlers } from '../../src/cluster/node-handlers.ts';
import { ownedDisk } from '../registry/harness.ts';

test.each(['drain', 'removeNode'] as const)('a node that resumes from a stall refuses an old `%s`', async (method) => {
  const harness = ownedDisk();
  const { registry } = harness;
  const handler = vi.fn();
  let hasLease = true;
  const serve = nodeHandlers({
    node: 'a',
    registry,
    hasLease: () => hasLease,
    request: async () => undefined,
    // The node learns of its new liveness epoch only when it catches up.
    barrier: async () => void harness.startNode('a'),
    handlers: { [method]: handler },
  } as unknown as NodeHandlersOptions)[method];
  const request = { node: 'b', force: false, ...addressedTo(registry, 'a') };
  await serve(request);
  hasLease = false;
  await expect(serve(request)).rejects.toMatchObject({ code: 'unavailable' });
  hasLease = true;
  await expect(serve(request)).rejects.toMatchObject({ code: 'unavailable' });
  expect(handler).toHaveBeenCalledTimes(1);
  await serve({ node: 'b', force: false });
  expect(handler, 'a request to a node without a lease has no liveness epoch').toHaveBeenCalledTimes(2);
});
