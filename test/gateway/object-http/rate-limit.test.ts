/** The request rate limit: its arithmetic over several processes, and whose budget a request uses. */
import { createHmac } from 'node:crypto';
import { GetObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { Prng } from '../../../src/base/index.ts';
import { Swift } from '../../../src/gateway/swift/swift.ts';
import { AccountRateLimiter, RequestBudgets } from '../../../src/objects/index.ts';
import { failure, s3World } from '../s3/world.ts';
import { type RequestHeaders, send } from '../swift/client.ts';
import { Users } from '../swift/users.ts';
import { newWorld } from '../swift/world.ts';

function newNode(perSecond: number, processes: number, clock = new ManualClock()) {
  const budgets = new RequestBudgets(perSecond, processes, clock);
  const counts = { calls: 0 };
  const take = async (budget: string) => {
    counts.calls++;
    return budgets.take(budget);
  };
  return {
    clock,
    budgets,
    counts,
    limiters: Array.from({ length: processes }, () => new AccountRateLimiter(take, clock)),
  };
}

const admitted = async (requests: Promise<boolean>[]) => (await Promise.all(requests)).filter(Boolean).length;

describe('the rate limit of a node', () => {
  it.each([
    ['all', 4],
    ['one', 1],
  ])('holds when the requests reach %s of four processes, with few calls', async (_, used) => {
    const { clock, limiters, counts } = newNode(400, 4);
    const random = new Prng(1);
    let total = 0;
    for (let step = 0; step < 1000; step++) {
      total += await admitted(Array.from({ length: 20 }, () => limiters[random.below(used)]!.admit('demo')));
      clock.advance(5);
    }
    // Five seconds, and the initial burst.
    expect(total).toBeGreaterThan(2300);
    expect(total).toBeLessThanOrEqual(2400);
    expect(limiters.reduce((sum, { refusals }) => sum + refusals, total)).toBe(20_000);
    expect(counts.calls).toBeLessThan(1200);
  });

  it('refuses no request of a client that stays below it', async () => {
    const { clock, limiters } = newNode(100, 4);
    for (let step = 0; step < 2000; step++) {
      expect(await limiters[step % 4]!.admit('demo')).toBe(true);
      clock.advance(10.1);
    }
  });

  it('saves up the requests of only one second', async () => {
    const { clock, limiters } = newNode(5, 2);
    const burst = () => admitted(Array.from({ length: 50 }, (_, place) => limiters[place % 2]!.admit('demo')));
    expect(await burst()).toBe(5);
    clock.advance(3_600_000);
    expect(await burst()).toBe(5);
  });

  it('keeps state for a bounded number of accounts', async () => {
    const { budgets, limiters } = newNode(1, 1);
    for (let account = 0; account < 10_100; account++) await limiters[0]!.admit(`a${account}`);
    expect([budgets['buckets'].size, limiters[0]!['allowances'].size]).toEqual([10_000, 10_000]);
  });
});

describe('a Swift request', () => {
  const RATE = 3;

  async function newLimitedWorld() {
    const { clock, limiters } = newNode(RATE, 1);
    const users = new Users(clock);
    const world = newWorld(clock, { authentication: users.authentication });
    const [anna, bob] = [await users.add('demo:anna', 'owner'), await users.add('other:bob', 'owner')];
    const prepare = (path: string, headers: RequestHeaders) =>
      send(world.swift, { method: 'PUT', path, headers, body: '' }, anna);
    await prepare('demo/private', { 'x-container-meta-temp-url-key': 'secret' });
    await prepare('demo/private/a', { 'x-object-public': 'true' });
    await prepare('demo/public', { 'x-container-read': '.r:*' });
    await prepare('demo/public/a', {});
    const { headers } = await send(world.swift, { method: 'HEAD', path: 'demo/private/a' }, anna);
    const swift = new Swift({ ...world.core, rateLimiter: limiters[0] }, '1.2.3');
    const request = (url: string, headers: RequestHeaders = {}, method = 'HEAD') =>
      swift.handle({ method, url, origin: '', headers, body: (async function* () {})() });
    /** Sends one request more than the limit. */
    const statuses = async (...given: Parameters<typeof request>) => {
      const all: number[] = [];
      while (all.length <= RATE) all.push((await request(...given)).status);
      return all.join(' ');
    };
    const link = `/v1/public/${String(headers['x-object-public']).split('/').at(-1)}`;
    return { clock, anna, bob, link, request, statuses };
  }

  const PRIVATE = '/v1/AUTH_demo/private/a';
  const temporaryUrl = (key: string) => {
    const signature = createHmac('sha256', key).update(`HEAD\n4000000000\n${PRIVATE}`).digest('hex');
    return `${PRIVATE}?temp_url_sig=${signature}&temp_url_expires=4000000000`;
  };

  it('gets 429 with Retry-After beyond the limit, and succeeds after that time', async () => {
    const { clock, anna, bob, request, statuses } = await newLimitedWorld();
    expect(await statuses(PRIVATE, anna)).toBe('200 200 200 429');
    expect(await request(PRIVATE, anna, 'DELETE')).toMatchObject({ status: 429, headers: { 'retry-after': 1 } });
    const block = { ...anna, 'content-type': 'application/octet-stream', 'content-length': '1' };
    expect((await request('/v1/AUTH_demo/private?update', block, 'POST')).status).toBe(429);
    expect((await request('/v1/', anna, 'GET')).status).toBe(429);
    expect((await request('/v1/AUTH_other', bob)).status).toBe(204);
    clock.advance(1000);
    expect(await statuses(PRIVATE, anna)).toBe('200 200 200 429');
  });

  it('of a stranger leaves the budget of the account untouched', async () => {
    const { anna, bob, link, statuses } = await newLimitedWorld();
    expect(await statuses(PRIVATE)).toBe('401 401 401 401');
    expect(await statuses(PRIVATE, { 'x-auth-token': `${anna['x-auth-token']}x` })).toBe('401 401 401 401');
    expect(await statuses(temporaryUrl('wrong'))).toBe('401 401 401 401');
    expect(await statuses(PRIVATE, bob)).toBe('403 403 403 429');
    expect(await statuses('/v1/AUTH_demo/public/a')).toBe('200 200 200 429');
    expect(await statuses(link)).toBe('429 429 429 429');
    expect(await statuses(PRIVATE, anna)).toBe('200 200 200 429');
  });

  it('with a temporary URL uses the budget of the account', async () => {
    const { anna, request, statuses } = await newLimitedWorld();
    expect(await statuses(temporaryUrl('secret'))).toBe('200 200 200 429');
    expect((await request(PRIVATE, anna)).status).toBe(429);
  });
});

it('gives an S3 client SlowDown, and counts no request whose signature is wrong', async () => {
  const { core, users, client, anna, viaSwift } = await s3World();
  const { clock, limiters } = newNode(3, 1);
  Object.assign(core, { rateLimiter: limiters[0] });
  const stranger = client('demo:anna', { credentials: { ...users.s3Keys('demo:anna'), secretAccessKey: 'wrong' } });
  const get = (as: typeof anna, Bucket = 'bucket') => failure(as.send(new GetObjectCommand({ Bucket, Key: 'a' })));
  const put = () => failure(anna.send(new PutObjectCommand({ Bucket: 'bucket', Key: 'b', Body: 'text' })));
  for (let count = 0; count < 4; count++) expect(await get(stranger)).toBe('403 SignatureDoesNotMatch');
  expect([await get(anna), await get(anna, 'absent'), await put()]).toEqual([
    '404 NoSuchKey',
    '404 NoSuchBucket',
    'no failure',
  ]);
  expect([await get(anna), await put()]).toEqual(['503 SlowDown', '503 SlowDown']);
  expect((await viaSwift({ method: 'HEAD', path: 'demo/bucket' })).status).toBe(429);
  clock.advance(1000);
  expect(await put()).toBe('no failure');
});
