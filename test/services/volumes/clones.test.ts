/** The account of a clone. */
import { beforeEach, expect, it } from 'vitest';
import { ACCOUNT_LABEL } from '../../../src/base/index.ts';
import type { RequestHeaders } from '../../gateway/swift/client.ts';
import { type AccountCluster, newAccountCluster } from '../accounts/account-cluster.ts';

const IMAGE = '/demo/images/base.raw';

let cluster: AccountCluster;
let anna: RequestHeaders;
const setAcl = (headers: RequestHeaders) => cluster.store(anna, { method: 'POST', path: 'demo/images', headers });

beforeEach(async () => {
  cluster = await newAccountCluster();
  anna = await cluster.addUser('demo:anna');
  await cluster.addUser('other:bob');
  await cluster.addUser('other:root', { operator: true });
  await cluster.addUser('ops:root', { operator: true });
  await cluster.store(
    anna,
    { method: 'PUT', path: 'demo/images' },
    { method: 'PUT', path: IMAGE.slice(1), body: 'boot'.repeat(128) },
  );
});

it.each(['', '.r:*'])("a clone of an object with the ACL '%s' has no account", async (acl) => {
  await setAcl({ 'x-container-read': acl });
  const clone = await cluster.admin.request('cloneFile', { body: { file: IMAGE, name: 'vm' } });
  expect([clone.account, clone.accountInherited, clone.warnings, clone.labels]).toEqual([null, false, [], {}]);
  await cluster.snapshot('vm', 'monday');
  expect(cluster.registry.byName('monday')?.labels).toEqual({});
});

it('a repeated request without an account accepts an earlier clone, which keeps its account', async () => {
  const { admin } = cluster;
  const { id } = await admin.request('cloneFile', { body: { file: IMAGE, name: 'vm', account: 'demo' } });
  expect(
    await admin.request('cloneFile', { body: { file: IMAGE, name: 'vm' }, query: { ifMissing: true } }),
  ).toMatchObject({ id, account: 'demo', accountInherited: false });
});

it('a named account overrides that of the source, and passes on to snapshots and their clones', async () => {
  const { admin, snapshot, calls } = cluster;
  expect(await admin.request('cloneFile', { body: { file: IMAGE, name: 'vm', account: 'other' } })).toMatchObject({
    account: 'other',
    accountInherited: false,
    warnings: [],
  });
  await snapshot('vm', 'monday');
  expect(await admin.request('cloneSnapshot', { name: 'monday', body: { name: 'same' } })).toMatchObject({
    account: 'other',
    accountInherited: true,
  });
  expect(
    await admin.request('cloneSnapshot', { name: 'monday', body: { name: 'given', account: 'new' } }),
  ).toMatchObject({
    labels: { [ACCOUNT_LABEL]: 'new' },
    origin: 'monday',
    accountInherited: false,
    warnings: ["account 'new' has no user"],
  });
  expect(calls.count('label')).toBe(0);
});

it('a repeated request does not accept the volume of another account', async () => {
  const { admin, snapshot } = cluster;
  const requests = [
    (account: string) =>
      admin.request('createVolume', { body: { name: 'empty', size: 512, account }, query: { ifMissing: true } }),
    (account: string) =>
      admin.request('cloneFile', { body: { file: IMAGE, name: 'vm', account }, query: { ifMissing: true } }),
    (account: string) =>
      admin.request('cloneSnapshot', { name: 'monday', body: { name: 'copy', account }, query: { ifMissing: true } }),
  ];
  await admin.request('createVolume', { body: { name: 'disk', size: 512 } });
  await snapshot('disk', 'monday');
  for (const request of requests) {
    const { id, labels } = await request('other');
    expect(labels).toEqual({ [ACCOUNT_LABEL]: 'other' });
    expect(await request('other')).toMatchObject({ id });
    await expect(request('demo')).rejects.toMatchObject({
      code: 'exists',
      message: expect.stringContaining("not belong to account 'demo'"),
    });
  }
});
