/** Account quotas and old versions in the admin API. */
import { expect, it } from 'vitest';
import { newAccountCluster } from './account-cluster.ts';

const account = 'demo';
const upload = (name: string) => ({ method: 'PUT', path: `demo/box/${name}`, body: '12345' });

it('sets, shows and enforces a quota, and a purge removes it with all versions', async () => {
  const cluster = await newAccountCluster();
  const { admin } = cluster;
  await expect(admin.request('setQuota', { account, body: { bytes: 10 } })).rejects.toMatchObject({
    code: 'not-found',
  });
  const anna = await cluster.addUser('demo:anna');
  await admin.request('setQuota', { account, body: { bytes: 10 } });
  await admin.request('setQuota', { account, body: { objects: 5 } });
  const box = { method: 'PUT', path: 'demo/box', headers: { 'x-versions-enabled': 'true' } };
  await cluster.store(anna, box, upload('a'), upload('a'), { method: 'DELETE', path: 'demo/box/a' });
  expect((await cluster.request(upload('b'), anna)).status).toBe(413);
  const status = { account, usedBytes: 10, usedObjects: 3, quotaBytes: 10, quotaObjects: 5 };
  expect(await admin.request('getQuota', { account })).toEqual(status);
  expect(await admin.request('listAccounts')).toMatchObject([{ ...status, objects: 0, versions: 3, versionBytes: 10 }]);
  expect(await admin.request('setQuota', { account, body: { bytes: null } })).toEqual({ ...status, quotaBytes: null });
  await cluster.store(anna, upload('a'));

  const purged = await cluster.finish(admin.request('purgeAccount', { account, body: { resume: false } }));
  expect(purged).toMatchObject({ objects: 4, bytes: 15, containers: 1, done: true });
  expect(cluster.table.entries.filter(({ key }) => 'ov'.includes(String.fromCharCode(key[0]!)))).toEqual([]);
  await cluster.addUser('demo:bert');
  expect(await admin.request('getQuota', { account })).toMatchObject({ usedObjects: 0, quotaObjects: null });
});
