/** Quotas of containers and accounts, through the Swift handler. */
import { describe, expect, it } from 'vitest';
import type { RequestHeaders } from './client.ts';
import { newSession } from './session.ts';

const BYTES = 'x-container-meta-quota-bytes';
const LARGE = Buffer.alloc(100 << 10, 1);
const statusOf = async (response: Promise<{ status: number }>) => (await response).status;

describe.each([
  ['a container', '/box', 'x-container-meta-quota-'],
  ['an account', '', 'x-account-quota-'],
])('the quota of %s', (_, path, prefix) => {
  async function limited(limit: 'bytes' | 'count', value: number, box: RequestHeaders = {}) {
    const session = await newSession(box);
    const setLimit = async (to: number | '') =>
      expect(await statusOf(session.operator('POST', path, { [prefix + limit]: String(to) }))).toBe(204);
    await setLimit(value);
    const upload = (name: string, body: string | Buffer, headers = {}) =>
      statusOf(session.owner('PUT', `/box/${name}`, headers, body));
    return { ...session, setLimit, upload };
  }

  it.each([
    ['bytes', 100],
    ['count', 10],
  ] as const)('admits exactly ten of forty concurrent uploads, by %s', async (limit, value) => {
    const { upload } = await limited(limit, value);
    const statuses = await Promise.all(Array.from({ length: 40 }, (_, name) => upload(`${name}`, '0123456789')));
    expect(statuses.toSorted()).toEqual([...Array(10).fill(201), ...Array(30).fill(413)]);
  });

  it('refuses a declared length before its body, and ends a body without a length', async () => {
    const { owner, upload, blockStore } = await limited('bytes', LARGE.byteLength);
    expect(await upload('a', LARGE)).toBe(201);
    expect(await upload('a', LARGE)).toBe(201);
    const before = await blockStore.status();
    expect(await owner('PUT', '/box/b', {}, LARGE)).toMatchObject({ status: 413, wasBodyRead: false });
    expect(await upload('b', Buffer.alloc(5 << 20, 2), { 'transfer-encoding': 'chunked' })).toBe(413);
    expect(await blockStore.status()).toEqual(before);
  });

  it('counts copies at their full size', async () => {
    const { upload } = await limited('bytes', 10);
    expect(await upload('a', '123456')).toBe(201);
    for (const source of ['box/a', 'snapshots/monday'])
      expect(await upload('b', '', { 'x-copy-from': source })).toBe(413);
    expect(await upload('b', '', { 'x-copy-from': 'box/a', range: 'bytes=0-3' })).toBe(201);
  });

  it.each(['bytes', 'count'] as const)('lets a client over its %s shrink, edit and delete', async (limit) => {
    const { owner, upload, setLimit } = await limited(limit, 1 << 20);
    for (const name of ['a', 'b']) await upload(name, LARGE);
    await setLimit(0);
    expect(await upload('c', 'x')).toBe(413);
    expect(await upload('a', LARGE.subarray(1))).toBe(201);
    expect(await statusOf(owner('POST', '/box/a', { 'x-object-meta-note': 'new' }))).toBe(202);
    expect(await statusOf(owner('DELETE', '/box/b'))).toBe(204);
    await setLimit('');
    expect(await upload('c', 'x')).toBe(201);
  });

  it('counts old versions until they are deleted', async () => {
    const { owner, put, upload } = await limited('bytes', 10, { 'x-versions-enabled': 'true' });
    const first = await put('a', '12345');
    await put('a', '12345');
    expect(await owner('PUT', '/box/a', { expect: '100-continue' }, '1')).toMatchObject({
      status: 413,
      wasBodyRead: false,
    });
    expect(await statusOf(owner('DELETE', '/box/a'))).toBe(204);
    expect(await upload('a', '1')).toBe(413);
    expect(await statusOf(owner('DELETE', `/box/a?version-id=${first}`))).toBe(204);
    expect(await upload('a', '12345')).toBe(201);
  });

  it('gives credit for the old null version that an upload replaces', async () => {
    const { owner, put, upload } = await limited('bytes', 6);
    await put('a', '12345');
    await owner('POST', '/box', { 'x-versions-enabled': 'true' });
    await put('a', '1');
    await owner('POST', '/box', { 'x-versions-enabled': 'false' });
    expect(await upload('a', '123456', { expect: '100-continue' })).toBe(413);
    expect(await upload('a', '54321', { expect: '100-continue' })).toBe(201);
  });

  it('bounds the delete markers of absent objects', async () => {
    const { owner, versions } = await limited('count', 2, { 'x-versions-enabled': 'true' });
    for (let count = 0; count < 4; count++) expect(await statusOf(owner('DELETE', '/box/a'))).toBe(404);
    expect(await versions()).toHaveLength(2);
  });

  it.each(['-1', '1.5', '10G', '9'.repeat(17)])('refuses the value %s', async (value) => {
    expect(await statusOf((await newSession()).operator('POST', path, { [`${prefix}bytes`]: value }))).toBe(400);
  });
});

it('lets only operators set or remove the quota of an account, in every spelling', async () => {
  const { owner, operator } = await newSession();
  for (const spelling of ['meta-quota-bytes', 'quota-bytes', 'policy-quota', 'quota-count', 'meta-quota-count']) {
    const name = `x-account-${spelling}`;
    const removal = { [`x-remove-account-${spelling}`]: 'x' };
    expect(await statusOf(operator('POST', '', { [name]: '7' }))).toBe(204);
    for (const headers of [{ [name]: '8' }, { [name]: '' }, removal])
      expect(await statusOf(owner('POST', '', headers))).toBe(403);
    expect((await owner('HEAD', '')).headers[name]).toBe(7);
    await operator('POST', '', removal);
    expect((await owner('HEAD', '')).headers[name] ?? 0).toBe(0);
  }
});

it("takes 0 for no limit in Pithos' header, and for a limit in Swift's", async () => {
  const { owner } = await newSession({ 'x-container-policy-quota': '3' });
  expect((await owner('HEAD', '/box')).headers).toMatchObject({ [BYTES]: '3', 'x-container-policy-quota': 3 });
  expect(await statusOf(owner('PUT', '/box/a', {}, '1234'))).toBe(413);
  await owner('POST', '/box', { 'x-container-policy-quota': '0' });
  expect(await statusOf(owner('PUT', '/box/a', {}, '1234'))).toBe(201);
  await owner('POST', '/box', { [BYTES]: '0' });
  expect(await statusOf(owner('PUT', '/box/b', {}, '1'))).toBe(413);
});

it("applies only a container's valid metadata of version 0.3.0", async () => {
  const { owner, objects } = await newSession({});
  await objects.changeAccount({ account: 'demo', headers: { 'x-account-meta-quota-bytes': '1' } });
  for (const [container, value] of Object.entries({ box: 'plenty', small: '1' }))
    await objects.changeContainer({ account: 'demo', container, headers: { [BYTES]: value }, mayCreate: true });
  expect(await statusOf(owner('PUT', '/small/b', {}, '12'))).toBe(413);
  expect(await statusOf(owner('PUT', '/box/a', {}, LARGE))).toBe(201);
  expect(await statusOf(owner('POST', '/box', { 'x-container-meta-note': 'new' }))).toBe(204);
  expect((await owner('HEAD', '')).headers).not.toHaveProperty('x-account-meta-quota-bytes');
});
