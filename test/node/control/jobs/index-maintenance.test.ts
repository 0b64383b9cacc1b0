/** Which node checks and repairs the object index. */
import { expect, it } from 'vitest';
import { ArchipelagoError } from '../../../../src/base/index.ts';
import { IndexMaintenance } from '../../../../src/node/control/jobs/index-maintenance.ts';
import { NO_INDEX_REPORT } from '../../../../src/objects/index.ts';
import { OwnerCluster } from '../../../objects/owner-cluster.ts';
import { settle } from '../../../objects/support.ts';

/** At node `here`. The first request to node `gone` fails, and ends that node's ownership. */
async function withOwner(name: string, level: number) {
  const cluster = new OwnerCluster();
  const owner = cluster.start(name);
  await owner.owner.own();
  const sent: string[] = [];
  const maintenance = new IndexMaintenance({
    node: 'here',
    clock: cluster.clock,
    raft: { readBarrier: async () => undefined },
    registry: { table: () => cluster.record, level },
    atNode: async (node, method) => {
      sent.push(`${method} at ${node}`);
      if (node !== 'gone') return NO_INDEX_REPORT as never;
      cluster.expire(owner);
      throw new ArchipelagoError('unavailable', 'no link');
    },
  });
  return { cluster, maintenance, sent };
}

it('checks at this node, and repairs at the owner only if the loss is accepted', async () => {
  const { maintenance, sent } = await withOwner('there', 4);
  await maintenance.check();
  await maintenance.repair({ acceptLoss: false });
  await maintenance.repair({ acceptLoss: true });
  expect(sent).toEqual(['checkIndex at here', 'checkIndex at here', 'repairIndex at there']);
});

it('sends nothing to another node below level 4', async () => {
  const { maintenance, sent } = await withOwner('there', 3);
  await expect(maintenance.repair({ acceptLoss: true })).rejects.toMatchObject({
    code: 'conflict',
    hint: expect.stringContaining('node there'),
  });
  await maintenance.check();
  expect(sent).toEqual(['checkIndex at here']);
  expect(await (await withOwner('here', 3)).maintenance.repair({ acceptLoss: true })).toMatchObject({ ok: true });
});

it('repairs here when the owner has died', async () => {
  const { cluster, maintenance, sent } = await withOwner('gone', 4);
  const repaired = maintenance.repair({ acceptLoss: true });
  await settle();
  await cluster.run(1000);
  await repaired;
  expect(sent).toEqual(['repairIndex at gone', 'repairIndex at here']);
});
