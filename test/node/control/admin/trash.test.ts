/** The trash and the accounts of its volumes. */
import { expect, it } from 'vitest';
import { newAccountCluster } from './account-cluster.ts';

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

it('below feature level 4, the trash stays off and protection is refused', async () => {
  const { admin } = await newAccountCluster(3);
  const setRetention = (retentionMs: number) => admin.request('setTrashRetention', { body: { retentionMs } });
  await admin.request('createVolume', { body: { name: 'disk', size: 512 } });
  await expect(setRetention(1000)).rejects.toThrow('needs feature level 4');
  await expect(admin.request('protectVolume', { name: 'disk' })).rejects.toThrow('needs feature level 4');
  expect(await setRetention(0)).toEqual({ retentionMs: 0, entries: 0, allocatedBytes: 0 });
});
