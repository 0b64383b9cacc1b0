/**
 * How the Swift handler parses and validates a request before it acts: URLs, limits, listing parameters and the fast
 * path for short uploads.
 */
import { beforeEach, describe, expect, it } from 'vitest';
import { longOnly } from '../../support/long-only.ts';
import type { Request, RequestHeaders } from './client.ts';
import { newTenants, type Tenants } from './tenants.ts';
import { newWorld } from './world.ts';

let tenants: Tenants;

beforeEach(async () => {
  tenants = await newTenants();
});

const send = (method: string, path: string, rest: Partial<Request> = {}) =>
  tenants.asOperator({ method, path, ...rest });
const list = async (path: string) => String((await send('GET', path)).body);

describe('a URL', () => {
  it('with a part that cannot be decoded is refused, and does not refer to the parent', async () => {
    const anna = await tenants.users.add('demo:anna', 'owner');
    for (const path of ['demo%ff', 'demo/%c3', 'demo/%ff/report', 'demo/a%00', 'demo/empty/%ff.jpg', 'demo/empty/%00'])
      for (const method of ['GET', 'PUT', 'POST', 'DELETE'])
        expect(await tenants.attempt({ method, path, body: '' }, anna), `${method} ${path}`).toMatchObject({
          status: 412,
          hasChanged: false,
        });
  });

  it.each([
    ['/healthcheck', 200],
    ['/info', 200],
    ['/v1', 412],
    ['/v1//box', 412],
    ['/v2/AUTH_demo', 404],
  ])('%s needs no token for its status %i', async (url, status) => {
    expect((await newWorld().swift.handle({ method: 'GET', url, origin: '', headers: {} })).status).toBe(status);
  });
});

describe('a limit', () => {
  it('on names counts bytes, and includes the last one', async () => {
    const name = (bytes: number) => encodeURIComponent('é'.repeat(bytes / 2));
    for (const path of [`demo/${name(256)}`, `demo/box/${name(1024)}`])
      expect([
        (await send('PUT', path, { body: '' })).status,
        (await send('PUT', `${path}x`, { body: '' })).status,
      ]).toEqual([201, 400]);
  });

  it('on the size of an object includes exactly 5 TiB', async () => {
    const begin = (bytes: number) => send('PUT', 'demo/box/new', { headers: { 'content-length': String(bytes) } });
    expect(await begin(5 * 2 ** 40)).toMatchObject({ status: 400, wasBodyRead: true });
    expect(await begin(5 * 2 ** 40 + 1)).toMatchObject({ status: 413, wasBodyRead: false });
  });
});

describe('an upload to a missing container', () => {
  it.each<[string, number, RequestHeaders, boolean]>([
    ['64 KiB', 65_536, {}, true],
    ['more than 64 KiB', 65_537, {}, false],
    ['a chunked body', 1, { 'transfer-encoding': 'chunked' }, false],
    ['Expect', 1, { expect: '100-continue' }, false],
    ['a wrong ETag', 1, { etag: 'wrong' }, false],
  ])('with %s gets 404, and only a short body is read first', async (_, bytes, headers, wasBodyRead) => {
    expect(await send('PUT', 'demo/missing/new', { headers, body: Buffer.alloc(bytes) })).toMatchObject({
      status: 404,
      wasBodyRead,
    });
  });
});

it('an upload whose condition does not hold is refused before its body is read', async () => {
  const headers = { expect: '100-continue', 'if-none-match': '*' };
  expect(await send('PUT', 'demo/box/report', { headers, body: 'new' })).toMatchObject({
    status: 412,
    wasBodyRead: false,
  });
});

it('a request with Content-Length: 0 is an upload only if its method is PUT', async () => {
  const statuses: number[] = [];
  for (const method of ['GET', 'POST', 'DELETE'])
    statuses.push((await send(method, 'demo/box/report', { body: '' })).status);
  expect(statuses).toEqual([200, 202, 204]);
});

it('the storage policy is named in any case', async () => {
  expect((await send('PUT', 'demo/new', { headers: { 'x-storage-policy': 'Default' } })).status).toBe(201);
});

describe('a listing', () => {
  it.each(['demo', 'demo/box'])('of %s refuses an unknown format and a limit above 10,000', async (path) => {
    expect((await send('GET', path, { headers: { accept: 'image/png' } })).status).toBe(406);
    expect((await send('GET', `${path}?limit=10001`)).status).toBe(412);
  });

  it('by path has the direct children of that directory', async () => {
    for (const name of ['a', 'a/1', 'a/b/2', 'ab/3']) await send('PUT', `demo/empty/${name}`, { body: '' });
    expect([await list('demo/empty?path='), await list('demo/empty?path=a'), await list('demo/empty?path=a/')]).toEqual(
      ['a\n', 'a/1\n', 'a/1\n'],
    );
  });

  it('of an account without snapshots has no snapshots container', async () => {
    expect(await send('GET', 'nobody')).toMatchObject({ status: 204, headers: { 'x-account-container-count': 0 } });
  });

  it('has a common prefix once when a stored container shares it with the snapshots container', async () => {
    await send('PUT', 'demo/snapper');
    expect(await list('demo?prefix=s&delimiter=p')).toBe('snap\n');
  });

  it('has the creation time, the modification time and the size in its headers', async () => {
    tenants.clock.advance(1_500);
    await send('POST', 'demo/box');
    const created = { 'x-timestamp': '1767225600.00000' };
    expect((await send('HEAD', 'demo')).headers).toMatchObject(created);
    expect((await send('HEAD', 'demo/box')).headers).toMatchObject({
      ...created,
      'last-modified': 'Thu, 01 Jan 2026 00:00:02 GMT',
    });
    expect((await send('GET', 'demo/snapshots')).headers).toMatchObject({ 'x-container-bytes-used': 512 });
  });
});

it('an expiry is a whole number of seconds in the future', async () => {
  const now = tenants.clock.wallMs() / 1000;
  const upload = async (headers: RequestHeaders) => (await send('PUT', 'demo/box/new', { headers, body: '' })).status;
  for (const at of ['soon', `${now + 9}x`, `+${now + 9}`, `${now}`])
    expect(await upload({ 'x-delete-at': at }), at).toBe(400);
  for (const after of ['9x', '+9', '0']) expect(await upload({ 'x-delete-after': after }), after).toBe(400);
  expect(await upload({ 'x-delete-at': `${now + 9}` })).toBe(201);
  expect((await send('HEAD', 'demo/box/new')).headers['x-delete-at']).toBe(`${now + 9}`);
});

it('a container with only expired objects can be removed before the sweep', async () => {
  for (const [name, seconds] of Object.entries({ early: '5', late: '9' }))
    await send('PUT', `demo/empty/${name}`, { headers: { 'x-delete-after': seconds }, body: '' });
  tenants.clock.advance(5000);
  expect((await send('DELETE', 'demo/empty')).status).toBe(409);
  expect((await send('HEAD', 'demo/empty/late')).status).toBe(200);
  tenants.clock.advance(4000);
  expect((await send('DELETE', 'demo/empty')).status).toBe(204);
});

longOnly(it)(
  "the removal of a container with only expired objects does not depend on another container's backlog",
  async () => {
    const upload = (path: string, seconds: string) =>
      send('PUT', `demo/${path}`, { headers: { 'x-delete-after': seconds }, body: '' });
    for (let index = 0; index < 1000; index++) await upload(`box/${index}`, '5');
    for (let index = 0; index < 101; index++) await upload(`empty/${index}`, '9');
    tenants.clock.advance(9000);
    expect((await send('DELETE', 'demo/empty')).status).toBe(204);
  },
);

longOnly(it)('the removal of a container sweeps at most 1,000 expired objects', async () => {
  for (let index = 0; index < 1001; index++)
    await send('PUT', `demo/empty/${index}`, { headers: { 'x-delete-after': '5' }, body: '' });
  tenants.clock.advance(5000);
  for (const status of [409, 204]) expect((await send('DELETE', 'demo/empty')).status).toBe(status);
});

describe('user metadata', () => {
  const valuesOf = (headers: Record<string, unknown>) => ['a', 'b'].map((key) => headers[`x-object-meta-${key}`]);
  const stored = async (name: string) => valuesOf((await send('HEAD', `demo/box/${name}`)).headers);

  beforeEach(async () => {
    await send('PUT', 'demo/box/new', { headers: { 'x-object-meta-a': '', 'x-object-meta-b': '2' }, body: '' });
  });

  it('keeps an empty value, except in a merge', async () => {
    expect(await stored('new')).toEqual([' ', '2']);
    await send('POST', 'demo/box/new', { headers: { 'x-remove-object-meta-a': 'x', 'x-object-meta-b': '' } });
    expect(await stored('new')).toEqual([undefined, ' ']);
    await send('POST', 'demo/box/new?update', { headers: { 'x-object-meta-b': '' } });
    expect(await stored('new')).toEqual([undefined, undefined]);
  });

  it.each([
    ['COPY', 'new', { destination: 'box/copy' }],
    ['PUT', 'copy', { 'x-copy-from': 'box/new' }],
  ])('with an empty value in a copy by %s is removed only if the source has it', async (method, name, otherEnd) => {
    await send('POST', 'demo/box/new', { headers: { 'x-object-meta-b': '2' } });
    const headers = { ...otherEnd, 'x-object-meta-a': '', 'x-object-meta-b': '' };
    expect(valuesOf((await send(method, `demo/box/${name}`, { headers })).headers)).toEqual([' ', undefined]);
    expect(await stored('copy')).toEqual([' ', undefined]);
  });

  it.each([
    ['false', ['1', '2']],
    ['true', ['1', undefined]],
  ])('of a copy is in its response, with X-Fresh-Metadata: %s', async (isFresh, values) => {
    const headers = { destination: 'box/copy', 'x-object-meta-a': '1', 'x-fresh-metadata': isFresh };
    expect(valuesOf((await send('COPY', 'demo/box/new', { headers })).headers)).toEqual(values);
    expect(await stored('copy')).toEqual(values);
  });
});
