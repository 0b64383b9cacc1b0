/** `node recover` pauses the schedules at each feature level, because the cluster may be a copy. */
import { expect, it, onTestFinished } from 'vitest';
import { Cluster } from '../../chaos/sim/model/cluster/cluster.ts';
import { recoverNode } from '../../chaos/sim/model/cluster/recovery.ts';
import type { AdminRequest } from '../../src/api/client/client.ts';
import { FEATURES } from '../../src/base/index.ts';

it.each([
  [FEATURES.recoveryConfirmation - 1, true],
  [FEATURES.recoveryConfirmation, false],
])('a schedule waits for `backup confirm` at level %i', async (level, pruningSuspended) => {
  const cluster = new Cluster({ collectsByItself: false });
  const { time } = cluster;
  onTestFinished(() => cluster.kill('n1'));
  const node = () => cluster.nodes.get('n1')!;
  const api: AdminRequest = (id, ...rest) => time.until(node().admin.request(id, ...rest));
  await time.until(cluster.start('n1'));
  await node().propose({ type: 'raiseLevel', level });
  await api('createSchedule', { body: { name: 's', all: true, cron: '* * * * *', keep: 1 } });
  await time.pass(2000);
  cluster.kill('n1');
  await recoverNode(cluster, 'n1', cluster.log.last);
  await time.until(cluster.start('n1'));
  await api('adopt', { body: {} });
  await time.pass(120_000);
  expect(cluster.log.registry.level).toBe(level);
  expect(await api('listSchedules')).toMatchObject([{ awaitsConfirmation: true, lastRun: null }]);
  expect(await api('confirmSiteRestore', { body: {} })).toMatchObject({ schedules: ['s'] });
  await time.pass(70_000);
  expect(await api('listSchedules')).toMatchObject([{ pruningSuspended, lastRun: { ok: true } }]);
});
