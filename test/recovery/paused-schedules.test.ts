/** `node recover` pauses the schedules at each feature level, because the cluster may be a copy. */
import { expect, it, onTestFinished } from 'vitest';
import { Cluster } from '../../chaos/sim/model/cluster/cluster.ts';
import { recoverNode } from '../../chaos/sim/model/cluster/recovery.ts';
import type { AdminRequest } from '../../src/api/client/client.ts';
import { FEATURES } from '../../src/base/index.ts';
import { INCARNATION_RANGE } from '../../src/registry/index.ts';

const LEVEL = FEATURES.recoveryConfirmation;

it.each([
  [LEVEL - 1, LEVEL - 1, true],
  [LEVEL - 1, LEVEL, true],
  [LEVEL, LEVEL, false],
])('a recovery at level %i waits for `backup confirm` at level %i', async (level, laterLevel, pruningSuspended) => {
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
  if (laterLevel > level) await time.until(node().propose({ type: 'raiseLevel', level: laterLevel }));
  expect(await api('listSchedules')).toMatchObject([{ awaitsConfirmation: true, lastRun: null }]);
  // As a restore does.
  await time.until(node().propose({ type: 'skipVolumeIds', lastForeignId: 7 }));
  expect((await api('identity')).firstUnconfirmedId).toBe(INCARNATION_RANGE);
  expect(await api('confirmSiteRestore', { body: {} })).toMatchObject({ schedules: ['s'], recovery: true });
  expect((await api('identity')).firstUnconfirmedId).toBeUndefined();
  await time.pass(70_000);
  expect(await api('listSchedules')).toMatchObject([{ pruningSuspended, lastRun: { ok: true } }]);
});
