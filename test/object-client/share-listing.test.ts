/** `share ls`. */
import { expect, it } from 'vitest';
import { formatListing } from '../../src/gateway/cli/objects/share-list.ts';
import { withSession } from '../../src/object-client/session.ts';
import { listShares } from '../../src/object-client/share-listing.ts';
import { startGateway } from './support.ts';

it('lists the accounts concurrently', async () => {
  const { store, request, intercept, sessionOf } = await startGateway();
  await store({ a: '1' });
  await request('POST', 'box/a?update', undefined, { 'x-object-sharing': 'read=other' });
  const secondListing = Promise.withResolvers<void>();
  intercept(async ({ url }, handle) => {
    if (url.includes('AUTH_demo?shared')) secondListing.resolve();
    if (url.includes('AUTH_other?shared')) await secondListing.promise;
    return handle();
  });
  expect((await withSession(sessionOf('other:bob'), listShares)).sharedWithMe).toHaveLength(1);
});

async function startListing() {
  const gateway = await startGateway();
  await gateway.store({ a: '1', b: '2' });
  const list = (options = gateway.sessionOf()) => withSession(options, listShares);
  const post = (path: string, headers: Record<string, string>) =>
    gateway.request('POST', `${path}?update`, undefined, headers);
  const text = async (options?: Parameters<typeof list>[0]) =>
    formatListing(await list(options), 0).replace(/ +/g, ' ');
  return { ...gateway, list, post, text };
}

it('lists ACLs, policies and temporary URL keys with their readers', async () => {
  const { index, post, text, sessionOf } = await startListing();
  const place = { account: 'demo', container: 'box' };
  expect(await text()).toBe('Nothing is shared by you or with you.');
  await post('', { 'x-account-meta-temp-url-key': 'secret' });
  await post('box', { 'x-container-read': '.r:*', 'x-container-write': 'other' });
  await post('box/b', { 'x-object-sharing': 'read=other' });
  await index.changeAttributes({ ...place, name: 'a', change: { isPublic: true } });
  const Statement = [
    { Effect: 'Allow', Principal: { AWS: 'other' }, Action: 's3:GetObject', Resource: 'arn:aws:s3:::box/pub/*' },
  ];
  await index.changeConfiguration({ ...place, kind: 'policy', text: JSON.stringify({ Statement }) });
  expect((await text()).split('\n')).toEqual([
    'SHARED BY YOU READ WRITE PUBLIC URL',
    'object:/demo/box/b other - -',
    'An account stands for its admins.',
    '',
    'OTHER ACCESS WHO CAN THROUGH',
    'object:/demo anyone with a temporary URL read, write and delete a temporary URL key',
    "object:/demo/box anyone read the bucket's Swift ACL",
    "object:/demo/box all users of other write and delete the bucket's Swift ACL",
    'object:/demo/box the admins of other read (only box/pub/*) the bucket policy',
    "object:/demo/box/a anyone read the object's S3 ACL",
  ]);
  expect(await text(sessionOf('demo:carl'))).toBe('Nothing is shared by you or with you.');
});

it('names no removed user, account or group', async () => {
  const { users, post, list } = await startListing();
  users.set('demo:dora', 'member');
  await post('', { 'x-account-group-crew': 'demo:carl,demo:dora', 'x-account-group-old': 'demo:dora' });
  await post('box', { 'x-container-read': 'other,demo:carl' });
  await post('box/a', { 'x-object-sharing': 'read=other,AUTH_demo:old;write=demo:carl' });
  await post('box/b', { 'x-object-sharing': 'read=AUTH_demo:crew,other:bob' });
  await post('', { 'x-account-group-old': '' });
  for (const user of ['demo:carl', 'other:bob']) users.remove(user);
  const listed = await list();
  expect(listed.shared.map(({ read, write }) => [...read, ...write])).toEqual([['.none'], ['AUTH_demo:crew']]);
  expect(listed.groups).toEqual([{ name: 'crew', members: ['demo:dora'] }]);
  expect(JSON.stringify(listed)).not.toMatch(/carl|other|old/);
});

it('does not say that nothing is shared if it cannot know', async () => {
  const { users, swift, intercept, sessionOf, text } = await startListing();
  const { key } = await users.addKey('demo:anna', 'reader', { isReadOnly: true });
  const options = sessionOf();
  expect(await text({ ...options, environment: { ...options.environment, ST_KEY: key } })).toMatch(
    /not complete.*restricted key/s,
  );
  // Version 0.7.0 ignores the parameter.
  intercept((request) => swift.handle({ ...request, url: request.url.replace('readers=', 'unknown=') }));
  expect(await text()).toMatch(/not complete.*version 0.7.0/s);
});
