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

it('a clone of an object inherits the account only if no other account may read the object', async () => {
  const inheriting = [
    '',
    'demo',
    'demo:carl,demo:*',
    '.rlistings',
    '.r:-bad.example',
    '.r:*,.r:-*',
    'ops',
    'ops:*',
    'other:root',
  ];
  const referrers = ['.r:*', '.r:.example.org', '.r:*,.r:-bad.example', '.r:-*,.r:good.example'];
  const shared = [...referrers, 'other', 'demo,other:bob', 'other:*', '*:*', '*:root', 'future', 'ops:future', 'demo2'];
  for (const [place, acl] of [...inheriting, ...shared].entries()) {
    await setAcl({ 'x-container-read': acl, 'x-container-write': 'other' });
    const { account, accountInherited, warnings } = await cluster.admin.request('cloneFile', {
      body: {
        file: IMAGE,
        name: `vm${place}`,
      },
    });
    expect([account, accountInherited, warnings, cluster.registry.byName(`vm${place}`)?.labels], acl).toEqual(
      inheriting.includes(acl)
        ? ['demo', true, [], { [ACCOUNT_LABEL]: 'demo' }]
        : [null, false, [expect.stringContaining('--account')], {}],
    );
  }
});

it("a clone of a public image never has the publisher's account, even if the request fails halfway", async () => {
  await setAcl({ 'x-container-read': '.r:*' });
  cluster.calls.fail('label');
  await Promise.allSettled([cluster.admin.request('cloneFile', { body: { file: IMAGE, name: 'vm' } })]);
  expect(cluster.registry.byName('vm')?.labels).toEqual({});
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
