/** Storing objects through the Swift handler, without sockets: each rule that a client can observe. */
import { createHmac } from 'node:crypto';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import type { HttpResponse } from '../../../src/gateway/object-http/exchange.ts';
import { newWorld, signedIn } from './world.ts';

/** Added to the wall clock. */
let laterMs = 0;
const clock = { ...systemClock, wallMs: () => systemClock.wallMs() + laterMs };
let tokens: Record<string, string>;
let { swift, table, objects } = newWorld();

beforeAll(async () => {
  tokens = await signedIn();
});

beforeEach(async () => {
  laterMs = 0;
  ({ swift, table, objects } = newWorld(clock));
  expect((await ask('PUT', 'box')).status).toBe(201);
});

interface Asked {
  readonly user?: string | null;
  readonly account?: string;
  readonly headers?: Record<string, string>;
  readonly body?: string;
}

async function ask(
  method: string,
  path: string,
  { user = 'anna', account = 'demo', headers = {}, body }: Asked = {},
): Promise<HttpResponse> {
  const token = user === null ? {} : { 'x-auth-token': tokens[user]! };
  const content = body === undefined ? {} : { 'content-length': String(Buffer.byteLength(body)) };
  async function* pieces() {
    for (const character of body ?? '') yield Buffer.from(character);
  }
  const url = path === '' ? `/v1/AUTH_${account}` : `/v1/AUTH_${account}/${path}`;
  return swift.handle({
    method,
    url,
    origin: 'http://files.example',
    headers: { ...token, ...content, ...headers },
    address: '192.0.2.7',
    body: pieces(),
  });
}

const put = (path: string, body: string, headers: Record<string, string> = {}, rest: Asked = {}) =>
  ask('PUT', path, { ...rest, body, headers });

async function textOf({ body = '' }: HttpResponse): Promise<string> {
  if (typeof body === 'string') return body;
  const pieces: Uint8Array[] = [];
  for await (const piece of body) pieces.push(Buffer.from(piece));
  return Buffer.concat(pieces).toString();
}
const read = async (path: string, asked: Asked = {}) => textOf(await ask('GET', path, asked));
const status = async (answer: Promise<HttpResponse>) => (await answer).status;

describe('an upload', () => {
  it('is returned unchanged, with the metadata that the client set', async () => {
    const sum = '900150983cd24fb0d6963f7d28e17f72';
    const set = {
      'x-object-meta-colour': 'blå',
      'content-disposition': 'inline',
      'content-type': 'text/x-own',
      etag: `"${sum}"`,
    };
    expect(await put('box/a/b%20c', 'abc', set)).toMatchObject({ status: 201, headers: { etag: sum } });
    const found = await ask('GET', 'box/a/b%20c');
    expect(found).toMatchObject({ status: 200, headers: { ...set, etag: sum, 'content-length': 3 } });
    expect(await textOf(found)).toBe('abc');
    expect(await textOf(await ask('GET', 'box/a/b%20c', { headers: { range: 'bytes = 1 - 9' } }))).toBe('bc');
    expect(await textOf(await ask('GET', 'box/a/b%20c', { headers: { range: 'bytes=-9' } }))).toBe('abc');
    expect(await ask('HEAD', 'box')).toMatchObject({
      status: 204,
      headers: { 'x-container-object-count': 1, 'x-container-bytes-used': 3 },
    });
    expect(await ask('HEAD', '')).toMatchObject({
      headers: { 'x-account-object-count': 2, 'x-account-bytes-used': 12 },
    });
  });

  it('that is invalid is refused, and stores nothing', async () => {
    expect(await status(put('none/x', 'abc'))).toBe(404);
    expect(await status(put('box/x', 'abc', { etag: '0'.repeat(32) }))).toBe(422);
    expect(await status(put('box/x', 'abc', { 'content-length': '4' }))).toBe(400);
    expect(await status(put('box/x', 'abc', { 'content-length': String(6 * 2 ** 40) }))).toBe(413);
    expect(await status(ask('PUT', 'box/x'))).toBe(411);
    expect(await status(ask('PUT', 'box/x', { headers: { 'transfer-encoding': 'gzip, chunked' } }))).toBe(501);
    expect(await status(put(`box/${'x'.repeat(1025)}`, 'abc'))).toBe(400);
    expect(await status(put('box/x', '', { 'x-object-manifest': 'box' }))).toBe(400);
    expect(await status(put('box/x?multipart-manifest=put', '[]'))).toBe(400);
    expect(await status(put('box/x', 'abc', { 'x-object-meta-a': 'a'.repeat(257) }))).toBe(400);
    expect(await status(put('box/x', 'abc', { 'if-none-match': 'sum' }))).toBe(400);
    expect(await read('box')).toBe('');
  });

  it('honours preconditions', async () => {
    expect(await status(put('box/x', 'one', { 'if-none-match': '*' }))).toBe(201);
    expect(await status(put('box/x', 'two', { 'if-none-match': '*' }))).toBe(412);
    const { etag } = (await ask('HEAD', 'box/x')).headers;
    expect(await status(put('box/x', 'two', { 'if-match': 'other' }))).toBe(412);
    expect(await status(put('box/x', 'two', { 'if-match': String(etag) }))).toBe(201);
    expect(await status(ask('DELETE', 'box/x', { headers: { 'if-match': String(etag) } }))).toBe(412);
    expect(await read('box/x')).toBe('two');
  });

  it('may be chunked, and gets its content type from its name', async () => {
    expect(await status(ask('PUT', 'box/x.txt', { headers: { 'transfer-encoding': 'chunked' } }))).toBe(201);
    expect((await ask('HEAD', 'box/x.txt')).headers).toMatchObject({
      'content-type': 'text/plain',
      'content-length': 0,
    });
  });

  it("gets a retryable error if the commit's response is lost, and is stored", async () => {
    table.fault = () => 'answer is lost';
    expect(await put('box/x', 'abc')).toMatchObject({ status: 503, headers: { 'retry-after': 1 } });
    table.fault = () => 'none';
    expect(await read('box/x')).toBe('abc');
  });
});

describe('metadata', () => {
  it('of an object is replaced as a whole, except for the content type', async () => {
    await put('box/x', 'abc', { 'x-object-meta-a': '1', 'content-type': 'text/x-own', 'cache-control': 'no-cache' });
    expect(await status(ask('POST', 'box/x', { headers: { 'x-object-meta-b': '2' } }))).toBe(202);
    const { headers } = await ask('HEAD', 'box/x');
    expect(headers).toMatchObject({ 'x-object-meta-b': '2', 'content-type': 'text/x-own' });
    expect(headers).not.toHaveProperty('x-object-meta-a');
    expect(headers).not.toHaveProperty('cache-control');
    expect(await status(ask('POST', 'box/none'))).toBe(404);
  });

  it('of accounts and containers is merged, up to a total limit', async () => {
    for (const [level, path] of [
      ['account', ''],
      ['container', 'box'],
    ] as const) {
      const post = (headers: Record<string, string>) => status(ask('POST', path, { headers }));
      const many = Object.fromEntries(Array.from({ length: 45 }, (_, at) => [`x-${level}-meta-${at}`, 'v']));
      expect(await post(many)).toBe(204);
      expect(await post({ [`x-remove-${level}-meta-0`]: 'x', [`x-${level}-meta-1`]: '' })).toBe(204);
      const { headers } = await ask('HEAD', path);
      expect(Object.keys(headers).filter((name) => name.includes('-meta-'))).toHaveLength(43);
      expect(
        await post(Object.fromEntries(Array.from({ length: 48 }, (_, at) => [`x-${level}-meta-more-${at}`, 'v']))),
      ).toBe(400);
    }
  });

  it('sets the expiry time of an object', async () => {
    expect(await status(put('box/x', 'abc', { 'x-delete-after': 'soon' }))).toBe(400);
    expect(await status(put('box/x', 'abc', { 'x-delete-at': '1' }))).toBe(400);
    expect(await status(put('box/x', 'abc', { 'x-delete-after': '60' }))).toBe(201);
    const at = String((await ask('HEAD', 'box/x')).headers['x-delete-at']);
    expect(await status(ask('DELETE', 'box/x', { headers: { 'x-if-delete-at': '5' } }))).toBe(412);
    expect(await status(ask('DELETE', 'box/missing', { headers: { 'x-if-delete-at': 'soon' } }))).toBe(400);
    laterMs = 61_000;
    expect(await status(ask('GET', 'box/x'))).toBe(404);
    expect(Number(at) * 1000).toBeLessThanOrEqual(clock.wallMs());
    await objects.sweep(10, clock.nowMs());
    expect(await read('box')).toBe('');
  });
});

describe('a container', () => {
  it('is created, listed, and removed when it is empty', async () => {
    expect(await status(ask('PUT', 'box'))).toBe(202);
    expect(await status(ask('PUT', 'c'.repeat(257)))).toBe(400);
    expect(await status(ask('PUT', 'gold', { headers: { 'x-storage-policy': 'gold' } }))).toBe(400);
    expect(await status(ask('POST', 'none'))).toBe(404);
    await put('box/x', 'abc');
    expect(await status(ask('DELETE', 'box'))).toBe(409);
    expect(await status(ask('DELETE', 'box/x'))).toBe(204);
    expect(await status(ask('DELETE', 'box/x'))).toBe(404);
    expect(await status(ask('DELETE', 'box'))).toBe(204);
    expect(await status(ask('GET', 'box'))).toBe(404);
  });

  it('lists more objects than one index page has, and the content of a directory', async () => {
    const names = Array.from({ length: 1200 }, (_, at) => `f/${String(at).padStart(4, '0')}`);
    await Promise.all(names.map((name) => put(`box/${name}`, '')));
    await put('box/f/sub/', '');
    await put('box/f/sub/deep', '');
    expect((await read('box')).split('\n').filter(Boolean)).toEqual([...names, 'f/sub/', 'f/sub/deep']);
    expect(await read('box?delimiter=/')).toBe('f/\n');
    expect((await read('box?path=f&reverse=true')).split('\n').filter(Boolean)).toEqual([
      'f/sub/',
      ...names.toReversed(),
    ]);
    expect((await read('box?limit=700&marker=f/0100')).split('\n').filter(Boolean)).toEqual(names.slice(101, 801));
  });

  it('may be shared with other users, who cannot read its ACL', async () => {
    await put('box/x', 'abc');
    const bob = { user: 'bob' };
    expect(await status(ask('GET', 'box/x', bob))).toBe(403);
    expect(await status(ask('GET', 'none/x', bob)), 'also if it does not exist').toBe(403);
    expect(await status(ask('POST', 'box', { headers: { 'x-container-read': '.r:' } }))).toBe(400);
    await ask('POST', 'box', {
      headers: {
        'x-container-read': 'other:bob',
        'x-container-write': 'demo:carl',
        'x-container-meta-temp-url-key': 'k',
      },
    });
    expect(await read('box/x', bob)).toBe('abc');
    expect(await status(put('box/x', 'new', {}, bob))).toBe(403);
    expect(await status(put('box/x', 'new', {}, { user: 'carl' }))).toBe(201);
    expect((await ask('HEAD', 'box', bob)).headers).not.toHaveProperty('x-container-write');
    expect((await ask('HEAD', 'box', bob)).headers).not.toHaveProperty('x-container-meta-temp-url-key');
    expect((await ask('HEAD', 'box')).headers).toMatchObject({ 'x-container-read': 'other:bob' });
    await ask('POST', 'box', { headers: { 'x-container-read': '.r:*' } });
    expect(await read('box/x', { user: null })).toBe('new');
    expect(await status(ask('GET', 'box', { user: null }))).toBe(401);
  });
});

describe('a copy', () => {
  it("works from either end, and merges the request's metadata into the source's", async () => {
    await put('box/a b', 'abcdef', { 'x-object-meta-a': '1', 'content-type': 'text/x-own' });
    const made = await ask('COPY', 'box/a%20b', { headers: { destination: 'box/to', 'x-object-meta-b': '2' } });
    expect(made).toMatchObject({
      status: 201,
      headers: { 'x-copied-from': 'box/a%20b', 'x-copied-from-account': 'AUTH_demo' },
    });
    expect((await ask('HEAD', 'box/to')).headers).toMatchObject({
      'x-object-meta-a': '1',
      'x-object-meta-b': '2',
      'content-type': 'text/x-own',
    });
    await put('box/fresh', '', { 'x-copy-from': '/box/a%20b', 'x-fresh-metadata': 'true' });
    expect((await ask('HEAD', 'box/fresh')).headers).not.toHaveProperty('x-object-meta-a');
    await put('box/part', '', { 'x-copy-from': 'box/a%20b', range: 'bytes=1-2' });
    expect(await read('box/part')).toBe('bc');
    await ask('DELETE', 'box/a%20b');
    expect(await read('box/to')).toBe('abcdef');
  });

  it('is refused for a source that is missing or not readable', async () => {
    await put('box/x', 'abc');
    const copy = (headers: Record<string, string>, path = 'box/x', rest: Asked = {}) =>
      status(ask('COPY', path, { ...rest, headers }));
    expect(await copy({})).toBe(412);
    expect(await copy({ destination: '//x' })).toBe(412);
    expect(await copy({ destination: 'none/x' })).toBe(404);
    expect(await copy({ destination: 'box/y' }, 'box/none')).toBe(404);
    expect(await copy({ destination: 'box/y', 'if-match': 'other' })).toBe(412);
    expect(await copy({ destination: 'box/x', 'if-none-match': '*' })).toBe(412);
    expect(await copy({ destination: 'box/y', 'destination-account': 'AUTH_other' })).toBe(403);
    expect(await copy({ destination: 'box/y', 'destination-account': 'AUTH_other' }, 'box/x', { user: 'bob' })).toBe(
      403,
    );
    expect(await status(put('box/y', 'body', { 'x-copy-from': 'box/x' }))).toBe(400);
  });

  it('of a snapshot is an independent object', async () => {
    expect(await status(ask('COPY', 'snapshots/monday', { headers: { destination: 'box/image' } }))).toBe(201);
    expect(await read('box/image')).toBe('of monday');
    expect(await status(ask('COPY', 'box/image', { headers: { destination: 'snapshots/tuesday' } }))).toBe(405);
  });
});

describe('snapshots', () => {
  it('are readable alongside stored objects', async () => {
    expect(await read('')).toBe('box\nsnapshots\n');
    expect(await read('?reverse=1&limit=1')).toBe('snapshots\n');
    expect(await read('?marker=box')).toBe('snapshots\n');
    expect(await read('snapshots')).toBe('monday\n');
    for (const method of ['PUT', 'DELETE', 'POST'])
      expect(await status(ask(method, 'snapshots/monday')), method).toBe(405);
    expect(await status(ask('DELETE', 'snapshots'))).toBe(405);
    expect(await status(ask('GET', 'snapshots/monday', { user: 'carl' }))).toBe(403);
  });
});

describe('a temporary URL', () => {
  const sign = (text: string, { digest = 'sha256', key = 'secret' } = {}) =>
    createHmac(digest, key).update(text).digest('hex');
  const visit = (method: string, query: string, path = 'box/x') => ask(method, `${path}?${query}`, { user: null });
  let expires: number;

  beforeEach(async () => {
    expires = Math.floor(clock.wallMs() / 1000) + 60;
    await put('box/x', 'abc', { 'x-object-meta-a': '1', 'x-object-meta-public-b': '2' });
    await ask('POST', '', { headers: { 'x-account-meta-temp-url-key': 'secret' } });
    await ask('POST', 'box', { headers: { 'x-container-meta-temp-url-key-2': 'of the box' } });
  });

  it('is valid only for its method, object and time', async () => {
    const signed = `temp_url_sig=${sign(`GET\n${expires}\n/v1/AUTH_demo/box/x`)}&temp_url_expires=${expires}`;
    const found = await visit('GET', signed);
    expect(found).toMatchObject({
      status: 200,
      headers: { 'content-disposition': `attachment; filename="x"; filename*=UTF-8''x` },
    });
    expect(found.headers).toMatchObject({ 'x-object-meta-public-b': '2' });
    expect(found.headers).not.toHaveProperty('x-object-meta-a');
    expect(await textOf(found)).toBe('abc');
    expect((await visit('HEAD', `${signed}&inline`)).headers).toMatchObject({ 'content-disposition': 'inline' });
    expect(await status(visit('PUT', signed))).toBe(401);
    expect(await status(visit('GET', signed, 'box/y'))).toBe(401);
    expect(await status(visit('GET', signed.replace(String(expires), String(expires + 1))))).toBe(401);
    expect(await status(visit('GET', signed.replace(/sig=./, 'sig=')))).toBe(401);
    laterMs = 62_000;
    expect(await status(visit('GET', signed))).toBe(401);
  });

  it('supports container keys, SHA-512, prefixes and client address ranges', async () => {
    const by = (text: string, options: Parameters<typeof sign>[1], more = '') =>
      status(visit('GET', `temp_url_sig=${sign(text, options)}&temp_url_expires=${expires}${more}`));
    const path = '/v1/AUTH_demo/box/x';
    expect(await by(`GET\n${expires}\n${path}`, { key: 'of the box', digest: 'sha512' })).toBe(200);
    expect(await by(`GET\n${expires}\n${path}`, { digest: 'sha1' })).toBe(401);
    expect(await by(`GET\n${expires}\nprefix:/v1/AUTH_demo/box/`, {}, '&temp_url_prefix=')).toBe(200);
    expect(await by(`GET\n${expires}\nprefix:/v1/AUTH_demo/box/y`, {}, '&temp_url_prefix=y')).toBe(401);
    const ranged = (range: string) => by(`ip=${range}\nGET\n${expires}\n${path}`, {}, `&temp_url_ip_range=${range}`);
    expect(await ranged('192.0.2.0/24')).toBe(200);
    expect(await ranged('192.0.3.0/24')).toBe(401);
    expect(await ranged('nowhere')).toBe(401);
  });

  it('cannot copy, whatever its key covers', async () => {
    await ask('PUT', 'private');
    await put('private/x', 'secret');
    const copied = (key: string) => {
      const signed = `temp_url_sig=${sign(`PUT\n${expires}\n/v1/AUTH_demo/box/y`, { key })}&temp_url_expires=${expires}`;
      return status(ask('PUT', `box/y?${signed}`, { user: null, headers: { 'x-copy-from': 'private/x' } }));
    };
    expect(await copied('of the box')).toBe(403);
    expect(await copied('secret')).toBe(403);
  });
});

describe('a bulk delete', () => {
  it('reports the result for each target', async () => {
    await Promise.all(['a', 'b', 'c%20d'].map((name) => put(`box/${name}`, '')));
    const asked = { body: 'box/a\n/box/c%20d\n\nbox/none\nbox\n%ff', headers: { accept: 'application/json' } };
    expect(JSON.parse(await textOf(await ask('POST', '?bulk-delete', asked)))).toEqual({
      'Number Deleted': 2,
      'Number Not Found': 1,
      'Response Body': '',
      'Response Status': '400 Bad Request',
      Errors: [
        ['%ff', '412 Precondition Failed'],
        ['box', '409 Conflict'],
      ],
    });
    expect(await read('box')).toBe('b\n');
    const rest = await ask('DELETE', '?bulk-delete', { body: 'box/b\nbox', headers: { accept: 'text/plain' } });
    expect(await textOf(rest)).toBe(
      'Number Deleted: 2\nNumber Not Found: 0\nResponse Body: \nResponse Status: 200 OK\nErrors:\n',
    );
    expect(await read('')).toBe('snapshots\n');
    expect(await status(ask('POST', '?bulk-delete', { user: 'carl', body: 'box' }))).toBe(403);
    expect(await status(ask('POST', '?bulk-delete', { body: 'x\n'.repeat(10_001) }))).toBe(413);
    const blankLines = `${' '.repeat(1023)}\n`.repeat(1025);
    expect(await status(ask('POST', '?bulk-delete', { body: blankLines }))).toBe(400);
  });
});
