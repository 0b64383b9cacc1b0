/** `gc adopt` with the trash, on simulated nodes. */
import { expect, it, onTestFinished } from 'vitest';
import { withDevice } from '../../../chaos/sim/model/checks.ts';
import { Cluster } from '../../../chaos/sim/model/cluster/cluster.ts';
import { recoverNode, restoreCluster } from '../../../chaos/sim/model/cluster/recovery.ts';
import type { Disk } from '../../../chaos/sim/model/model.ts';
import { backUp, collect, raiseLevel, wait } from '../../../chaos/sim/model/operations/maintenance.ts';
import {
  damageStoredBackups,
  keepStoredBackups,
  newestStoredState,
} from '../../../chaos/sim/model/operations/stored-backups.ts';
import { Run } from '../../../chaos/sim/model/run.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';

const DAY = { body: { retentionMs: 86_400_000 } };

async function setUp() {
  const cluster = new Cluster({ collectsByItself: false });
  const run = new Run(cluster);
  onTestFinished(() => cluster.kill(cluster.names[0]!));
  await run.succeed(cluster.start(cluster.newName()));
  await raiseLevel(run);
  const api: AdminRequest = (id, ...rest) => cluster.time.until(run.anyNode().admin.request(id, ...rest));
  await api('setTrashRetention', DAY);
  const open = (name: string) =>
    run.succeed(withDevice(run.anyNode(), { id: run.registry.idOf(name) } as Disk, async () => undefined));
  const create = async (...names: string[]) => {
    for (const name of names) await api('createVolume', { body: { name, size: 1 << 22 } }).then(() => open(name));
  };
  /** Restores from the last backup file. The store's own registry backups turn up afterwards. */
  const loseCluster = async () => {
    await wait(run, 2);
    cluster.kill(cluster.names[0]!);
    cluster.faults.refusesBackups = false;
    const putBack = await keepStoredBackups(run);
    while ((await newestStoredState(run)) !== null) await damageStoredBackups(run);
    const name = cluster.newName();
    await restoreCluster(cluster, name, run.backupFiles.at(-1)!.bytes);
    await run.succeed(cluster.start(name));
    await putBack();
  };
  const adopt = async (acceptLoss = false) => {
    await api('adopt', { body: { acceptLoss } });
    await collect(run, false);
    const live = Array.from(run.registry.volumes(), ({ id, name }) => `${id} ${name}`).sort();
    return { live, trash: (await api('listTrash')).map(({ id, name }) => `${id} ${name}`).sort() };
  };
  return { run, api, open, create, loseCluster, adopt };
}

it('follows the removals, restores, protection and retention of a newer backup', async () => {
  const { run, api, create, loseCluster, adopt } = await setUp();
  await create('removed', 'restored', 'purged');
  for (const name of ['restored', 'purged']) await api('removeVolume', { name });
  await backUp(run);
  await api('removeVolume', { name: 'removed' });
  await api('restoreFromTrash', { name: 'restored' });
  await api('protectVolume', { name: 'restored' });
  await api('purgeFromTrash', { name: 'purged' });
  await create('removed', 'new');
  await api('removeVolume', { name: 'new' });
  await api('setTrashRetention', { body: { retentionMs: 5000 } });
  await collect(run, false);
  await loseCluster();
  expect(await adopt()).toEqual({ live: ['2 restored', '4 removed'], trash: ['1 removed', '5 new'] });
  expect(run.registry.byName('restored')?.protected).toBe(true);
  expect(run.registry.trash().retentionMs).toBe(5000);
  // Garbage collection has had the logs taken over.
  for (const record of run.registry.trashed.records()) expect(record).toMatchObject({ owner: null, clean: true });
});

it('restores a volume that was opened after the last backup that has it in the trash', async () => {
  const { run, api, open, create, loseCluster, adopt } = await setUp();
  await create('used', 'unused');
  for (const name of ['used', 'unused']) await api('removeVolume', { name });
  await create('used');
  await backUp(run);
  await wait(run, 2);
  run.cluster.faults.refusesBackups = true;
  await api('restoreFromTrash', { name: 'used', body: { name: 'other' } });
  await open('other');
  await loseCluster();
  expect(await adopt()).toEqual({ live: ['1 used-restored-1', '3 used'], trash: ['2 unused'] });
});

it('moves nothing to the trash that was restored, opened or protected since the recovery', async () => {
  const { run, api, open, create, loseCluster, adopt } = await setUp();
  await create('restored', 'opened', 'protected');
  await api('removeVolume', { name: 'restored' });
  await backUp(run);
  for (const name of ['opened', 'protected']) await api('removeVolume', { name });
  await loseCluster();
  await api('restoreFromTrash', { name: 'restored' });
  await open('opened');
  await api('protectVolume', { name: 'protected' });
  expect(await adopt()).toEqual({ live: ['1 restored', '2 opened', '3 protected'], trash: [] });
});

it('on a full store, a backup from before the last adoption does not undo a removal', async () => {
  const { run, api, create, loseCluster, adopt } = await setUp();
  const { cluster } = run;
  await create('disk');
  await api('snapshotVolume', { name: 'disk', body: { name: 'monday' } });
  await backUp(run);
  await loseCluster();
  cluster.faults.fullFor = 'everything';
  await api('adopt', { body: {} });
  await api('removeVolume', { name: 'monday' });
  const [name] = cluster.names as [string];
  cluster.kill(name);
  await recoverNode(cluster, name, cluster.log.last);
  cluster.faults.fullFor = null;
  await run.succeed(cluster.start(name));
  expect(await adopt(true)).toEqual({ live: ['1 disk'], trash: ['2 monday'] });
});
