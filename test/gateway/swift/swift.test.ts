/** The Swift handler without sockets: authentication, and reads from a virtual container. */
import { beforeAll, describe, expect, it } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import type { HttpResponse } from '../../../src/gateway/object-http/exchange.ts';
import type { Swift } from '../../../src/gateway/swift/swift.ts';
import { Authentication, type UserRecord } from '../../../src/objects/auth/authentication.ts';
import { hashKey, newKey, verifyKey } from '../../../src/objects/auth/keys.ts';
import { readToken, signToken } from '../../../src/objects/auth/tokens.ts';
import type { StoredObject } from '../../../src/objects/index.ts';
import { newWorld } from './world.ts';

const SECRET = 'ab'.repeat(32);
const CONTENT = Buffer.from('0123456789abcdefghij');
const MODIFIED = Date.UTC(2026, 0, 2, 3, 4, 5, 678);

const users: UserRecord[] = [];
let isQuorumLost = false;
let swift: Swift;

beforeAll(async () => {
  const user = async (account: string, name: string, role: UserRecord['role'] = 'owner') =>
    users.push({ account, name, role, keyHash: await hashKey(`key of ${name}`), changedAtMs: 0 });
  await Promise.all([user('demo', 'anna'), user('other', 'bob'), user('ops', 'root', 'operator')]);
  const directory = {
    user: async (account: string, name: string) => {
      const found = users.find((each) => each.account === account && each.name === name);
      return found ? { user: found, tokenSecret: SECRET } : null;
    },
    hasUsers: async () => true,
    tokenSecret: async () => SECRET,
  };
  const object = (name: string): StoredObject => ({
    name,
    bytes: CONTENT.byteLength,
    hasMd5: name !== 'x',
    etag: `sum-of-${name}`,
    contentType: 'text/plain',
    modifiedAtMs: MODIFIED,
    async *read(start, end) {
      for (let at = start; at < end; at += 3) yield CONTENT.subarray(at, Math.min(at + 3, end));
    },
  });
  const files = ['a//b', 'x'].map(object);
  const reader = {
    has: () => true,
    containers: async () => {
      if (isQuorumLost) throw new ArchipelagoError('unavailable', 'there is no quorum');
      return [{ name: 'box', objects: 2, bytes: 40, modifiedAtMs: MODIFIED }];
    },
    objects: async (_account: string, container: string) => (container === 'box' ? files : null),
    object: async (_account: string, container: string, name: string) =>
      (container === 'box' && files.find((file) => file.name === name)) || null,
  };
  ({ swift } = newWorld(systemClock, { authentication: new Authentication(directory, systemClock), reader }));
});

const ask = (method: string, url: string, headers: Record<string, string> = {}) =>
  swift.handle({ method, url, origin: 'http://files.example:8080', headers });

async function signedIn(user: string): Promise<Record<string, string>> {
  const { status, headers } = await ask('GET', '/auth/v1.0', {
    'x-auth-user': user,
    'x-auth-key': `key of ${user.split(':')[1]}`,
  });
  expect(status).toBe(200);
  return { 'x-auth-token': String(headers['x-auth-token']) };
}

async function textOf({ body = '' }: HttpResponse): Promise<string> {
  if (typeof body === 'string') return body;
  const pieces: Uint8Array[] = [];
  for await (const piece of body) pieces.push(piece);
  return Buffer.concat(pieces).toString();
}

describe('authentication', () => {
  it('returns a token and the storage URL of the account', async () => {
    const { status, headers } = await ask('GET', '/auth/v1.0', {
      'x-auth-user': 'demo:anna',
      'x-auth-key': 'key of anna',
    });
    expect(status).toBe(200);
    expect(headers).toMatchObject({
      'x-storage-url': 'http://files.example:8080/v1/AUTH_demo',
      'x-auth-token-expires': 86_400,
    });
    expect(headers['x-storage-token']).toBe(headers['x-auth-token']);
  });

  it('fails identically for a wrong key, an unknown user and missing headers', async () => {
    const refused = [
      { 'x-auth-user': 'demo:anna', 'x-auth-key': 'no' },
      { 'x-auth-user': 'demo:nobody', 'x-auth-key': 'no' },
      {},
    ];
    const answers = await Promise.all(
      refused.map((headers) => ask('GET', '/auth/v1.0', headers as Record<string, string>)),
    );
    for (const answer of answers) expect(answer).toMatchObject({ status: 401, body: answers[0]!.body });
    expect(answers[0]!.headers['www-authenticate']).toBe('Swift realm="demo"');
  });

  it("ends when the user's key changes", async () => {
    const token = await signedIn('other:bob');
    expect((await ask('GET', '/v1/AUTH_other', token)).status).toBe(200);
    const place = users.findIndex(({ name }) => name === 'bob');
    const before = users[place]!;
    users[place] = { ...before, keyHash: await hashKey('another key') };
    await expect.poll(async () => (await ask('GET', '/v1/AUTH_other', token)).status, { timeout: 10_000 }).toBe(401);
    users[place] = before;
  });

  // Counterexample: a user is created on a host whose clock is ahead. Another host would reject the user's token until
  // its own clock had caught up.
  it('is valid at once, whatever the clock of the host that created the key', async () => {
    const place = users.findIndex(({ name }) => name === 'bob');
    const before = users[place]!;
    users[place] = { ...before, changedAtMs: systemClock.wallMs() + 3_600_000 };
    expect((await ask('GET', '/v1/AUTH_other', await signedIn('other:bob'))).status).toBe(200);
    users[place] = before;
  });

  it('accepts only its own tokens, unaltered and unexpired', () => {
    const claims = { account: 'demo', user: 'anna', issuedAtMs: 1000, expiresAtMs: 2000, keySign: 'sign' };
    const token = signToken(SECRET, claims);
    expect(readToken(SECRET, token, 1999)).toEqual(claims);
    expect(readToken(SECRET, token, 2000)).toBeNull();
    expect(readToken('cd'.repeat(32), token, 1500)).toBeNull();
    for (const wrong of [
      '',
      'AUTH_tk',
      'AUTH_tk.',
      token.slice(0, -1),
      `${token}.x`,
      token.replace('AUTH_tk', 'AUTH_tj'),
      `${token.slice(0, 9)}x${token.slice(10)}`,
    ])
      expect(readToken(SECRET, wrong, 1500), wrong).toBeNull();
  });

  it('stores only a salted hash of a key', async () => {
    const key = newKey();
    const [kept, again] = await Promise.all([hashKey(key), hashKey(key)]);
    expect(kept).not.toContain(key);
    expect(kept).not.toBe(again);
    expect(await verifyKey(key, kept)).toBe(true);
    expect(await verifyKey(`${key}x`, kept)).toBe(false);
  });
});

describe('reading', () => {
  it("is allowed for the account's owners and for operators", async () => {
    const [anna, root] = [await signedIn('demo:anna'), await signedIn('ops:root')];
    expect((await ask('GET', '/v1/AUTH_demo')).status).toBe(401);
    expect((await ask('GET', '/v1/AUTH_other/box', anna)).status).toBe(403);
    expect((await ask('GET', '/v1/AUTH_nobody/box', anna)).status).toBe(403);
    expect((await ask('GET', '/v1/AUTH_other/box', root)).status).toBe(200);
  });

  it('lists containers and objects, with their counts', async () => {
    const anna = await signedIn('demo:anna');
    expect(await ask('GET', '/v1/AUTH_demo', anna)).toMatchObject({
      body: 'box\n',
      headers: {
        'x-account-container-count': 1,
        'x-account-object-count': 2,
        'x-account-bytes-used': 40,
        'x-account-storage-policy-default-container-count': 1,
        'x-account-storage-policy-default-object-count': 2,
        'x-account-storage-policy-default-bytes-used': 40,
      },
    });
    expect(await ask('GET', '/v1/AUTH_demo/box/?prefix=x', anna)).toMatchObject({
      status: 200,
      body: 'x\n',
      headers: { 'x-container-object-count': 2 },
    });
    expect(await ask('GET', '/v1/AUTH_demo/box?prefix=none', anna)).toMatchObject({ status: 204, body: '' });
    expect(await ask('GET', '/v1/AUTH_demo/box?prefix=none&format=json', anna)).toMatchObject({
      status: 200,
      body: '[]',
    });
    expect((await ask('GET', '/v1/AUTH_demo/box?limit=10001', anna)).status).toBe(412);
    expect((await ask('GET', '/v1/AUTH_demo/box', { ...anna, accept: 'image/png' })).status).toBe(406);
    expect((await ask('GET', '/v1/AUTH_demo/none', anna)).status).toBe(404);
  });

  it('decodes names exactly once', async () => {
    const anna = await signedIn('demo:anna');
    expect(await textOf(await ask('GET', '/v1/AUTH_demo/box/a%2F%2Fb', anna))).toBe(CONTENT.toString());
    expect(await textOf(await ask('GET', '/v1/AUTH_demo/box/a//b', anna))).toBe(CONTENT.toString());
    expect((await ask('GET', '/v1/AUTH_demo/box/a%252F%252Fb', anna)).status).toBe(404);
    for (const path of ['%ff', 'a%00'])
      expect((await ask('GET', `/v1/AUTH_demo/box/${path}`, anna)).status, path).toBe(412);
  });

  it('serves byte ranges', async () => {
    const anna = await signedIn('demo:anna');
    const part = (range: string) => ask('GET', '/v1/AUTH_demo/box/x', { ...anna, range });
    const first = await part('bytes=5-9');
    expect(first).toMatchObject({ status: 206, headers: { 'content-range': 'bytes 5-9/20', 'content-length': 5 } });
    expect(await textOf(first)).toBe('56789');
    expect(first.headers['x-static-large-object'], 'so that clients do not take the ETag for an MD5').toBe('True');
    expect(await textOf(await part('bytes=-3'))).toBe('hij');
    expect(await part('bytes=20-')).toMatchObject({ status: 416, headers: { 'content-range': 'bytes */20' } });
    expect(await part('lines=1-2')).toMatchObject({ status: 200, headers: { 'content-length': 20 } });
    expect((await part(`bytes=${Array.from({ length: 51 }, () => '0-0').join(',')}`)).status).toBe(416);
    const several = await part('bytes=0-1,18-');
    const text = await textOf(several);
    expect(several).toMatchObject({ status: 206, headers: { 'content-length': text.length } });
    const boundary = String(several.headers['content-type']).split('boundary=')[1]!;
    expect(text.split(`--${boundary}`).map((piece) => piece.split('\r\n\r\n')[1])).toEqual([
      undefined,
      '01\r\n',
      'ij\r\n',
      undefined,
    ]);
  });

  it('honours preconditions', async () => {
    const anna = await signedIn('demo:anna');
    const when = async (headers: Record<string, string>) =>
      (await ask('GET', '/v1/AUTH_demo/box/x', { ...anna, ...headers })).status;
    const [before, at, after] = [-1000, 0, 1000].map((ms) => new Date(MODIFIED + ms).toUTCString()) as [
      string,
      string,
      string,
    ];
    expect(await when({ 'if-match': '"sum-of-x"' })).toBe(200);
    expect(await when({ 'if-match': 'old, sum-of-x' })).toBe(200);
    expect(await when({ 'if-match': '"old"' })).toBe(412);
    expect(await when({ 'if-none-match': '*' })).toBe(304);
    expect(await when({ 'if-none-match': '"old"', 'if-modified-since': after })).toBe(200);
    expect(await when({ 'if-modified-since': at })).toBe(304);
    expect(await when({ 'if-modified-since': before })).toBe(200);
    expect(await when({ 'if-unmodified-since': before })).toBe(412);
    expect(await when({ 'if-unmodified-since': at })).toBe(200);
  });

  it('reports an unavailable cluster, a read-only container and an unknown path', async () => {
    const anna = await signedIn('demo:anna');
    isQuorumLost = true;
    expect(await ask('GET', '/v1/AUTH_demo', anna)).toMatchObject({
      status: 503,
      headers: { 'retry-after': 1 },
      body: 'The cluster is unavailable. Send the request again.\n',
    });
    isQuorumLost = false;
    expect(await ask('PUT', '/v1/AUTH_demo/box/x', anna)).toMatchObject({
      status: 405,
      headers: { allow: 'GET, HEAD' },
    });
    expect((await ask('GET', '/elsewhere')).status).toBe(404);
    expect(JSON.parse(String((await ask('GET', '/info')).body))).toMatchObject({
      swift: { version: '1.2.3', container_listing_limit: 10_000 },
    });
  });
});
