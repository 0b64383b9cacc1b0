/** A restore gives no object a reader through an ACL or a policy that came after its deletion. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { Authentication } from '../../../src/objects/auth/authentication.ts';
import { BOX, newTrash } from './fixture.ts';

const PUBLIC = { 'x-container-read': '.r:*' };
const EXPOSED = { restored: 0, skipped: [{ reason: 'would-expose', path: '' }] };

it('skips an object whose bucket has become public, however it would return', async () => {
  const { put, owner, anonymous, restore, moment } = await newTrash();
  await put('a', 'first');
  const at = moment();
  await put('a', 'secret');
  await owner('DELETE', '/box/a', { 'x-deletion-id': 'd1' });
  await owner('POST', '/box', PUBLIC);
  await owner('DELETE', '/box/a');
  for (const query of ['', `&at=${at}`, '&name=a&deletion=d1&to=b'])
    expect(await restore(query), query).toMatchObject(EXPOSED);
  expect((await anonymous('GET', '/box/a')).status).toBe(404);
  expect(await restore('&expose=true')).toMatchObject({ restored: 1, widened: 1 });
});

it.each([
  ['.r:*', '.r:*', 1],
  ['.r:*', 'other', 1],
  ['other,third', 'other', 1],
  ['other', 'other,third', 0],
  ['.r:example.org', '.r:*', 0],
])('after the ACL %s has become %s, restores %i objects', async (before, after, restored) => {
  const { put, remove, owner, restore } = await newTrash({ 'x-container-read': before });
  await put('a', 'text');
  await remove('a');
  await owner('POST', '/box', { 'x-container-read': after });
  expect(await restore()).toMatchObject({ restored, widened: 0 });
});

it('judges a policy by the name that the object gets', async () => {
  const { put, owner, objects, restore } = await newTrash();
  const Statement = [{ Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::box/www/*' }];
  await objects.changeConfiguration({ ...BOX, kind: 'policy', text: JSON.stringify({ Statement }) });
  for (const name of ['a', 'www/b']) {
    await put(name, 'text');
    await owner('DELETE', `/box/${name}`, { 'x-deletion-id': 'd1' });
  }
  expect(await restore('&name=a&deletion=d1&to=www/a')).toMatchObject(EXPOSED);
  expect(await restore()).toMatchObject({ restored: 2 });
});

it('counts a reader as new if the condition of its Allow may have changed', async () => {
  const { put, remove, objects, restore } = await newTrash();
  const allow = (network: string) => {
    const Condition = { IpAddress: { 'aws:SourceIp': network } };
    const Statement = {
      Effect: 'Allow',
      Principal: '*',
      Action: 's3:GetObject',
      Resource: 'arn:aws:s3:::box/*',
      Condition,
    };
    return objects.changeConfiguration({ ...BOX, kind: 'policy', text: JSON.stringify({ Statement: [Statement] }) });
  };
  await allow('10.0.0.0/8');
  await put('a', 'text');
  await remove('a');
  await allow('0.0.0.0/0');
  expect(await restore()).toMatchObject(EXPOSED);
  await allow('10.0.0.0/8');
  expect(await restore()).toMatchObject({ restored: 1 });
});

it('leaves the segments of a large object in a bucket that has become public', async () => {
  const { put, owner, anonymous, restore } = await newTrash();
  await owner('PUT', '/box_segments');
  await owner('PUT', '/box_segments/a/0', {}, 'secret');
  await put('a', '', { 'x-object-manifest': 'box_segments/a/' });
  await owner('DELETE', '/box/a', { 'x-deletion-id': 'd1' });
  await owner('POST', '/box_segments', PUBLIC);
  expect(await restore()).toMatchObject(EXPOSED);
  expect((await anonymous('GET', '/box_segments/a/0')).status).toBe(404);
  expect(await restore('&expose=true')).toMatchObject({ restored: 1 });
});

it('compares nothing below feature level 8, whose deletions have no record', async () => {
  const { put, remove, owner, restore } = await newTrash();
  await put('a', 'text');
  await remove('a');
  await owner('POST', '/box', PUBLIC);
  const supports = vi.spyOn(Authentication.prototype, 'supports').mockResolvedValue(false);
  onTestFinished(() => supports.mockRestore());
  expect(await restore()).toMatchObject({ restored: 1 });
});
