/** The assembly of a control process, on the nodes of the model test. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Cluster } from '../../../chaos/sim/model/cluster/cluster.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { backupSnapshotName } from '../../../src/base/index.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { takeSnapshot } from '../../../src/services/volumes/handlers.ts';

async function leader() {
  const cluster = new Cluster({ collectsByItself: true });
  const { time } = cluster;
  onTestFinished(() => cluster.kill('n1'));
  await time.until(cluster.start('n1'));
  const node = cluster.nodes.get('n1')!;
  const api = ((...call: unknown[]) => time.until(Reflect.apply(node.admin.request, null, call))) as AdminRequest;
  await node.propose({ type: 'raiseLevel', level: LATEST_LEVEL });
  await api('createVolume', { body: { name: 'disk', size: 1 << 20, labels: { tier: 'gold' } } });
  const abandonBackup = () =>
    time.until(takeSnapshot(node.services.cluster, 'disk', backupSnapshotName('disk', '0'.repeat(16))));
  return { cluster, time, node, api, abandonBackup, workers: node.services.workers };
}

function declaredWorkers(): string[] {
  const files = globSync(join(import.meta.dirname, '../../../src/{cluster,recovery,services}/**/*.ts'));
  const declaration = /implements LeaderWorker \{.*?readonly name = '([^']+)'/s;
  return files.flatMap((file) => declaration.exec(readFileSync(file, 'utf8'))?.[1] ?? []);
}

it('every leader worker of the source tree does its work on a simulated node', async () => {
  const { time, node, api, abandonBackup, workers } = await leader();
  const { originId } = await abandonBackup();
  await time.until(node.data.devices.attach('disk'));
  await node.propose({ type: 'disconnect', id: originId!, client: null });
  await api('createSchedule', { body: { name: 's', labels: { tier: 'gold' }, cron: '* * * * *', keep: 2 } });
  await api('setTrashRetention', { body: { retentionMs: 1000 } });
  await api('createVolume', { body: { name: 'old', size: 1 << 20 } });
  await api('removeVolume', { name: 'old' });
  await api('startScrub');
  await api('collect', { query: {} });
  await time.pass(70_000);
  const working = workers.status()!.filter(({ lastSuccessAt, lastError }) => lastSuccessAt && !lastError);
  expect(working.map(({ name }) => name).sort()).toEqual(declaredWorkers().sort());
});

it('the backup sweeper removes nothing until a recovery is complete', async () => {
  const { cluster, time, node, abandonBackup } = await leader();
  const { id } = await abandonBackup();
  await node.propose({ type: 'recover', incarnation: 1 });
  await time.until(cluster.restart('n1'));
  await time.pass(60_000);
  expect(cluster.log.registry.byId(id)).not.toBeNull();
  await cluster.nodes.get('n1')!.propose({ type: 'endAdoption' });
  await time.pass(31_000);
  expect(cluster.log.registry.byId(id)).toBeNull();
});

it('a stopping leader writes the changes of its drain to the registry backup, and reports a failure', async () => {
  const { cluster, time, api, workers } = await leader();
  await time.pass(1000);
  workers.beginStop();
  cluster.faults.refusesBackups = true;
  await api('createVolume', { body: { name: 'late', size: 1 << 20 } });
  await expect(time.until(workers.stop())).rejects.toMatchObject({ code: 'io-error' });
  expect(workers.status()!.filter(({ lastError }) => lastError)).toMatchObject([{ name: 'registry-backup' }]);
});
