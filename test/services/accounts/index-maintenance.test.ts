/** The choice of the node that checks or repairs the object index. */
import { expect, it } from 'vitest';
import { fakeClusterAccess, localAdmin } from '../../../chaos/sim/local-admin.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { NO_INDEX_REPORT } from '../../../src/objects/index.ts';
import type { Registry } from '../../../src/registry/index.ts';
import { indexHandlers } from '../../../src/services/accounts/index-maintenance.ts';
import { OwnerCluster } from '../../objects/owner-cluster.ts';
import { settle } from '../../objects/support.ts';

/** Runs on node `here`. The first request to node `gone` fails, and ends that node's ownership. */
async function withOwner(name: string) {
  const cluster = new OwnerCluster();
  const owner = cluster.start(name);
  await owner.owner.own();
  const sent: string[] = [];
  const record = (method: string, node: string) => {
    sent.push(`${method} at ${node}`);
    if (node !== 'gone') return NO_INDEX_REPORT;
    cluster.expire(owner);
    throw new ArchipelagoError('unavailable', 'no link');
  };
  const scan = { ended: Promise.resolve() };
  const access = fakeClusterAccess({
    node: 'here',
    clock: cluster.clock,
    registry: {
      table: () => cluster.record,
      nodes: () => [],
      users: () => [],
      onChange: () => undefined,
    } as unknown as Registry,
    propose: () => Promise.reject(new Error('only the owner proposes')),
    members: () => ['here', name],
    methods: (node) => ({
      checkIndex: () => record('checkIndex', node),
      repairIndex: () => scan.ended.then(() => record('repairIndex', node)),
      indexProgress: () => (node === name ? { done: 1, total: 2 } : null),
    }),
  });
  const maintenance = localAdmin(indexHandlers(access));
  return { cluster, maintenance, sent, scan };
}

it('checks on this node, and repairs on the owner only if the loss is accepted', async () => {
  const { maintenance, sent } = await withOwner('there');
  await maintenance.request('checkObjects');
  await maintenance.request('repairObjects', { body: { acceptLoss: false } });
  await maintenance.request('repairObjects', { body: { acceptLoss: true } });
  expect(sent).toEqual(['checkIndex at here', 'checkIndex at here', 'repairIndex at there']);
});

it('repairs on this node when the owner has died', async () => {
  const { cluster, maintenance, sent } = await withOwner('gone');
  const repaired = maintenance.request('repairObjects', { body: { acceptLoss: true } });
  await settle();
  await cluster.run(1000);
  await repaired;
  expect(sent).toEqual(['repairIndex at gone', 'repairIndex at here']);
});

it('reports the progress of the owner while a repair runs there', async () => {
  const { maintenance, scan } = await withOwner('there');
  const { promise, resolve } = Promise.withResolvers<void>();
  scan.ended = promise;
  const repaired = maintenance.request('repairObjects', { body: { acceptLoss: true } });
  await settle();
  expect(await maintenance.request('objectsProgress')).toEqual({ done: 1, total: 2 });
  resolve();
  await repaired;
  expect(await maintenance.request('objectsProgress')).toBeNull();
});
