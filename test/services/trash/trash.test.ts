/** The trash and the accounts of its volumes. */
import { expect, it, onTestFinished } from 'vitest';
import { Cluster } from '../../../chaos/sim/model/cluster/cluster.ts';
import { ACCOUNT } from '../../../chaos/sim/model/cluster/gateway.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { newAccountCluster } from '../accounts/account-cluster.ts';
import { newSlowCluster } from '../slow-cluster.ts';

it('a volume in the trash does not pass to a later account of the same name', async () => {
  const { admin, addUser, finish } = await newAccountCluster();
  await admin.request('setTrashRetention', { body: { retentionMs: 1000 } });
  await addUser('shop:anna');
  await admin.request('createVolume', { body: { name: 'disk', size: 512, account: 'shop' } });
  await admin.request('removeVolume', { name: 'disk' });
  await finish(admin.request('removeUser', { account: 'shop', user: 'anna' }));
  await expect(addUser('shop:eve')).rejects.toThrow('still has 1 trashed volume');
  await finish(admin.request('purgeAccount', { account: 'shop', body: { resume: false } }));
  await addUser('shop:eve');
  expect((await admin.request('restoreFromTrash', { name: 'disk' })).labels).toEqual({});
});

it('a snapshot in the trash is not an object, under any of its names', async () => {
  const cluster = new Cluster({ collectsByItself: false });
  const { time } = cluster;
  await time.until(cluster.start('n1'));
  onTestFinished(() => cluster.kill('n1'));
  const node = cluster.nodes.get('n1')!;
  const { request } = node.admin;
  const get = (path: string) => time.until(node.gateway.request('GET', `/snapshots${path}`));
  await node.propose({ type: 'raiseLevel', level: LATEST_LEVEL });
  await request('setTrashRetention', { body: { retentionMs: 3_600_000 } });
  await time.until(request('createVolume', { body: { name: 'disk', size: 512, account: ACCOUNT } }));
  await time.until(request('snapshotVolume', { name: 'disk', body: { name: 'monday' } }));
  await time.until(request('removeVolume', { name: 'monday' }));
  const entry = [...cluster.log.registry.records()].find(({ trashed }) => trashed)!;
  for (const name of ['monday', `id:${entry.id}`, entry.name])
    expect((await get(`/${encodeURIComponent(name)}`)).status, name).toBe(404);
  expect((await get('')).body).toHaveLength(0);
  await time.until(request('restoreFromTrash', { name: 'monday' }));
  expect((await get('/monday')).body).toHaveLength(512);
});

it('a removal with `minRetentionMs` fails unless the trash keeps the volume that long', async () => {
  const { api } = await newSlowCluster();
  const remove = (permanent = false) =>
    api('removeVolume', { name: 'disk', query: { minRetentionMs: 60_000, permanent } });
  await expect(remove(true)).rejects.toMatchObject({ code: 'conflict' });
  for (const retentionMs of [0, 59_999]) {
    await api('setTrashRetention', { body: { retentionMs } });
    await expect(remove()).rejects.toMatchObject({ code: 'conflict' });
  }
  await api('setTrashRetention', { body: { retentionMs: 60_000 } });
  expect(await remove()).toHaveProperty('expiresAt');
});
