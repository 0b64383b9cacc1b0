/** Keys and tokens through the real Swift handler, on a manual clock. */
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import type { Swift } from '../../../src/gateway/swift/swift.ts';
import { DUMMY_HASH, hashKey, newKey, verifyKey } from '../../../src/objects/auth/keys.ts';
import { readToken, signToken } from '../../../src/objects/auth/tokens.ts';
import { longOnly } from '../../support/long-only.ts';
import type { RequestHeaders } from './client.ts';
import { TOKEN_SECRET, Users } from './users.ts';
import { newWorld } from './world.ts';

const DAY_MS = 24 * 3_600_000;
/** The number of keys of one account that a gateway verifies or queues at the same time. */
const MAX_CHECKS = 2 + 256;

let clock: ManualClock;
let users: Users;
let swift: Swift;
let anna: RequestHeaders;

beforeEach(async () => {
  clock = new ManualClock();
  clock.advance(Date.UTC(2026, 0, 1));
  users = new Users(clock);
  ({ swift } = newWorld(clock, { authentication: users.authentication }));
  anna = await users.add('demo:anna', 'owner');
});

const request = (method: string, url: string, headers: RequestHeaders) =>
  swift.handle({ method, url, origin: 'http://files.example', headers });
const authenticate = (user: string, key: string) =>
  request('GET', '/auth/v1.0', { 'x-auth-user': user, 'x-auth-key': key });
const statusWith = async (headers: RequestHeaders, url = '/v1/AUTH_demo') =>
  (await request('HEAD', url, headers)).status;

describe('authentication', () => {
  it('accepts both pairs of headers and each form of the URL, by GET and HEAD only', async () => {
    const headers = { 'x-storage-user': 'demo:anna', 'x-storage-pass': 'key' };
    for (const url of ['/auth/v1', '/auth/v1/', '/auth/v1.0', '/auth/v1.0/'])
      expect(await statusWith(headers, url), url).toBe(200);
    for (const url of ['/x/auth/v1.0', '/auth/v1.0/x']) expect(await statusWith(headers, url), url).toBe(404);
    expect((await request('POST', '/auth/v1.0', headers)).status).toBe(405);
  });

  it('rejects a wrong key also after the right key was cached', async () => {
    users.set('demo:carl', 'member', 'key of carl');
    users.set('other:anna', 'owner', 'key of the other anna');
    expect((await authenticate('demo:anna', 'key')).status).toBe(200);
    // A failed attempt must not be cached as a success.
    for (const [user, key] of [
      ['demo:anna', ''],
      ['demo:anna', 'KEY'],
      ['demo:anna', 'key of carl'],
      ['demo:carl', 'key'],
      ['other:anna', 'key'],
    ] as const)
      for (const attempt of [1, 2]) {
        const { status, headers } = await authenticate(user, key);
        expect([status, headers['x-auth-token']], `${user} with '${key}', attempt ${attempt}`).toEqual([
          401,
          undefined,
        ]);
      }
  });

  it('rejects a cached key as soon as the key is changed or the user is removed', async () => {
    users.set('demo:anna', 'owner', 'new key');
    expect([
      (await authenticate('demo:anna', 'key')).status,
      (await authenticate('demo:anna', 'new key')).status,
    ]).toEqual([401, 200]);
    users.remove('demo:anna');
    expect((await authenticate('demo:anna', 'new key')).status).toBe(401);
  });

  it('limits concurrent key checks, and exempts a key that was verified in the last minute', async () => {
    const duringFlood = async () => {
      const flood = Array.from({ length: MAX_CHECKS }, (_, count) => authenticate('demo:anna', `guess ${count}`));
      const further = await Promise.all([
        authenticate('demo:anna', 'one more guess'),
        authenticate('demo:anna', 'key'),
      ]);
      expect(new Set((await Promise.all(flood)).map(({ status }) => status))).toEqual(new Set([401]));
      expect(further[0]).toMatchObject({ status: 503, headers: { 'retry-after': 1 } });
      return further[1].status;
    };
    await users.add('demo:carl', 'member');
    clock.advance(59_999);
    expect(await duringFlood()).toBe(200);
    clock.advance(1);
    expect(await duringFlood()).toBe(503);
    expect((await authenticate('demo:anna', 'key')).status).toBe(200);
  });
});

describe('a token', () => {
  it('is accepted in X-Auth-Token or X-Storage-Token', async () => {
    expect([
      await statusWith(anna),
      await statusWith({ 'x-storage-token': anna['x-auth-token']! }),
      await statusWith({}),
    ]).toEqual([204, 204, 401]);
  });

  it('expires after 24 hours', async () => {
    const unused = await users.add('demo:dora', 'owner');
    clock.advance(DAY_MS - 1);
    expect(await statusWith(anna)).toBe(204);
    clock.advance(1);
    expect(await statusWith(unused)).toBe(401);
    clock.advance(999);
    expect(await statusWith(anna)).toBe(401);
  });

  it.each([
    ['the key is changed', () => users.set('demo:anna', 'owner', 'new key')],
    ['the user is removed', () => users.remove('demo:anna')],
    ['the user is created again with the same key', () => users.set('demo:anna', 'owner')],
  ])('ends one second after %s, even in constant use', async (_, revoke) => {
    users.set('demo:dora', 'owner');
    expect(await statusWith(anna)).toBe(204);
    revoke();
    clock.advance(999);
    await statusWith(anna);
    clock.advance(1);
    expect([await statusWith(anna), await statusWith(anna)]).toEqual([401, 401]);
  });

  it('costs one registry lookup a second', async () => {
    const dora = await users.add('demo:dora', 'owner');
    const lookups = vi.spyOn(users, 'user');
    for (const headers of [anna, dora, anna, dora]) expect(await statusWith(headers)).toBe(204);
    expect(lookups).toHaveBeenCalledTimes(2);
  });

  longOnly(it)('leaves the cache after 20,000 other valid tokens, but not after invalid ones', async () => {
    const lookups = vi.spyOn(users, 'user');
    const isCached = async () => {
      lookups.mockClear();
      await statusWith(anna);
      return lookups.mock.calls.length === 0;
    };
    const { keySign } = readToken(TOKEN_SECRET, String(anna['x-auth-token']), clock.wallMs())!;
    const claims = { account: 'demo', user: 'anna', expiresAtMs: clock.wallMs() + DAY_MS, keySign };
    expect(await isCached()).toBe(false);
    for (let count = 0; count < 20_000; count++) await users.authentication.identify(`invalid ${count}`);
    expect(await isCached()).toBe(true);
    for (let count = 0; count < 20_000; count++)
      await users.authentication.identify(signToken(TOKEN_SECRET, { ...claims, issuedAtMs: count }));
    expect(await isCached()).toBe(false);
  });

  it('is rejected with 401 when any part of it is altered, also after the original was cached', async () => {
    const token = anna['x-auth-token']!;
    const [claims, signature] = token.split('.');
    const [memberClaims, memberSignature] = (await users.add('demo:carl', 'member'))['x-auth-token']!.split('.');
    expect(await statusWith(anna)).toBe(204);
    const altered = [
      `${claims}.${memberSignature}`,
      `${memberClaims}.${signature}`,
      `${claims}.`,
      `${claims}`,
      `${token}x`,
      `${token}.`,
      '',
    ];
    // The last one has a signature of the right length in characters, but not in bytes.
    for (const each of [...altered, `${token.slice(0, -1)}é`])
      expect(await statusWith({ 'x-auth-token': each }), each).toBe(401);
  });

  it('is rejected while the cluster has no token secret', async () => {
    users.remove('demo:anna');
    const claims = {
      account: 'demo',
      user: 'anna',
      issuedAtMs: clock.wallMs(),
      expiresAtMs: clock.wallMs() + DAY_MS,
      keySign: '',
    };
    for (const secret of [TOKEN_SECRET, ''])
      expect(await statusWith({ 'x-auth-token': signToken(secret, claims) })).toBe(401);
  });

  it('gives no access while the registry is unavailable', async () => {
    expect(await statusWith(anna)).toBe(204);
    clock.advance(1_000);
    vi.spyOn(users, 'user').mockRejectedValue(new ArchipelagoError('unavailable', 'there is no quorum'));
    expect([await statusWith(anna), (await authenticate('demo:anna', 'key')).status]).toEqual([503, 503]);
  });

  it('gives no access to an account URL without the prefix AUTH_', async () => {
    const operator = await users.add('ops:root', 'operator');
    for (const url of ['/v1/demo', '/v1/KEYS_demo', '/v1/auth_demo', '/v1/demo/snapshots'])
      expect([await statusWith(anna, url), await statusWith(operator, url), await statusWith({}, url)], url).toEqual([
        403, 403, 401,
      ]);
  });
});

describe('a key hash', () => {
  it('has the released format and scrypt cost, as has the hash that is checked for an unknown user', async () => {
    for (const hash of [await hashKey('key'), DUMMY_HASH]) expect(hash).toMatch(/^scrypt:16384:[\w-]{22}:[\w-]{43}$/);
  });

  it('is verified with the cost and the salt that it names', async () => {
    const hash = 'scrypt:16:c2FsdA:iRDkE8TyW2C53BxrNaVqPkGMHToGmJiiBTVt-kBRoBY';
    expect([await verifyKey('key', hash), await verifyKey('kez', hash)]).toEqual([true, false]);
  });

  it('that is damaged accepts no key', async () => {
    for (const hash of ['', 'scrypt:2:c2FsdA:', 'scrypt:2:c2FsdA', 'scrypt:3:c2FsdA:AAAA'])
      await expect(verifyKey('key', hash), hash).rejects.toThrow();
  });
});

it('a generated key has 192 random bits', () => {
  const keys = [newKey(), newKey()];
  for (const key of keys) expect(key).toMatch(/^[0-9a-f]{48}$/);
  expect(keys[0]).not.toBe(keys[1]);
});
