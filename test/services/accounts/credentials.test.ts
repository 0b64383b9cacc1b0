/** The tenant's routes for keys and members, over the real registry and authentication. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { signedHeaders } from '../../../chaos/process/s3-requests.ts';
import { CREDENTIAL_LIMITS, type IssuedKey, silentLog } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { type HttpRequest, text } from '../../../src/gateway/object-http/exchange.ts';
import { startObjectServer } from '../../../src/gateway/object-http/server.ts';
import { S3 } from '../../../src/gateway/s3/s3.ts';
import { createKey, revokeKey } from '../../../src/object-client/keys.ts';
import { withSession } from '../../../src/object-client/session.ts';
import { AccountRateLimiter } from '../../../src/objects/index.ts';
import { keysOf, propose } from '../../../src/registry/index.ts';
import type { RequestHeaders } from '../../gateway/swift/client.ts';
import { settle, stateOf } from '../../objects/support.ts';
import { newAccountCluster } from './account-cluster.ts';

const origin = 'http://files.example';
const once = (headers: RequestHeaders, id: string) => ({ ...headers, 'idempotency-key': id.repeat(16) });

async function* bodyOf(content: string, end?: Promise<void>) {
  yield Buffer.from(content);
  await end;
}

async function setUp() {
  const cluster = await newAccountCluster();
  const { swift, clock, registry, authentication } = cluster;
  const s3 = new S3(cluster.core, { domain: null });
  const anna = await cluster.addUser('demo:anna');
  /** `line` is the method and the path below `/v1/`. The clock stands still. */
  const start = async (headers: RequestHeaders, line: string, fields: unknown = {}) => {
    const [method = '', path] = line.split(' ');
    const { status, body } = await swift.handle({
      method,
      url: `/v1/${path}`,
      origin,
      headers,
      body: bodyOf(JSON.stringify(fields)),
    });
    return { status, value: status < 300 ? JSON.parse(String(body)) : body };
  };
  const call: typeof start = (...request) => cluster.finish(start(...request));
  const status = async (...request: Parameters<typeof start>) => (await call(...request)).status;
  const sendS3 = (keys: IssuedKey['s3'], method: string, url: string, more: Partial<HttpRequest> = {}) => {
    const signed = signedHeaders(keys, new URL(url, origin), { method }, clock.wallMs());
    return s3.handle({
      method,
      url,
      origin,
      headers: { ...signed, host: 'files.example', 'content-length': '0' },
      ...more,
    });
  };
  const issue = async (...request: Parameters<typeof start>) => {
    const issued: IssuedKey = (await call(...request)).value;
    const { token } = (await authentication.authenticate('demo', issued.user, issued.key)) as { token: string };
    /** Both protocols use their caches, and must agree. */
    const works = async () => {
      const bySwift = (await authentication.identify(token)) !== null;
      expect((await sendS3(issued.s3, 'GET', '/')).user !== null).toBe(bySwift);
      return bySwift;
    };
    expect(await works()).toBe(true);
    return { ...issued, headers: { 'x-auth-token': token }, works };
  };
  const names = (user = 'anna') => keysOf(registry.user('demo', user)!).map(({ name }) => name);
  return { ...cluster, anna, start, call, status, issue, sendS3, names };
}

describe('a named key', () => {
  it('ends with its revocation, and a namesake revives nothing', async () => {
    const { anna, issue, status, sendS3, swift, authentication } = await setUp();
    const first = await issue(anna, 'PUT keys/laptop');
    const logged = { user: 'demo:anna', keyName: 'laptop' };
    expect(await sendS3(first.s3, 'GET', '/')).toMatchObject(logged);
    expect(await swift.handle({ method: 'HEAD', url: '/v1/AUTH_demo', origin, headers: first.headers })).toMatchObject(
      logged,
    );
    expect(await status(anna, 'DELETE keys/laptop')).toBe(200);
    expect(await first.works()).toBe(false);
    await issue(anna, 'PUT keys/laptop');
    expect(await first.works()).toBe(false);
    expect(await authentication.authenticate('demo', 'anna', first.key)).toBeNull();
  });

  it('expires on time despite the caches, and frees its name', async () => {
    const { anna, issue, call, status, clock } = await setUp();
    const key = await issue(anna, 'PUT keys/short', { expiresInSeconds: 60 });
    clock.advance(59_999);
    expect([await key.works(), await status(anna, 'PUT keys/short')]).toEqual([true, 409]);
    clock.advance(1);
    expect(await key.works()).toBe(false);
    expect((await call(anna, 'GET keys')).value).toMatchObject([{ name: 'default' }, { name: 'short', expired: true }]);
    await issue(anna, 'PUT keys/short');
  });

  it.each(['revocation', 'expiry'])('ends its uploads in flight with its %s', async (cause) => {
    const { anna, issue, start, store, swift, sendS3, clock, finish } = await setUp();
    await store(anna, { method: 'PUT', path: 'demo/box' });
    const key = await issue(anna, 'PUT keys/k', { expiresInSeconds: 60 });
    const revocation = cause === 'revocation' ? start(anna, 'DELETE keys/k') : null;
    await settle();
    // The caches still admit these requests.
    clock.advance(900);
    const { promise, resolve } = Promise.withResolvers<void>();
    const headers = { ...key.headers, 'content-length': '1' };
    const uploads = [
      swift.handle({ method: 'PUT', url: '/v1/AUTH_demo/box/a', origin, headers, body: bodyOf('a', promise) }),
      sendS3(key.s3, 'PUT', '/box/b', { body: bodyOf('', promise) }),
    ];
    expect(await stateOf(Promise.race(uploads))).toBe('pending');
    if (revocation !== null) await finish(revocation);
    else clock.advance(60_000);
    resolve();
    expect(await Promise.all(uploads)).toMatchObject([{ status: 401 }, { status: 403 }]);
  });

  it('with a restriction only describes and revokes itself', async () => {
    const { anna, issue, call, status } = await setUp();
    const { headers } = await issue(anna, 'PUT keys/k', { readOnly: true, bucket: 'box' });
    for (const line of [
      'GET keys',
      'PUT keys/x',
      'DELETE keys/default',
      'GET members',
      'PUT members/x',
      'GET whoami?s3',
    ])
      expect(await status(headers, line), line).toBe(403);
    expect((await call(headers, 'GET whoami')).value.key).toMatchObject({ name: 'k', readOnly: true, bucket: 'box' });
    expect(await status(anna, 'DELETE keys/default')).toBe(409);
    expect(await status(headers, 'DELETE keys/k')).toBe(200);
  });

  it("ends with the operator's new key", async () => {
    const { anna, issue, status, admin, finish, names } = await setUp();
    const [key, user] = [await issue(anna, 'PUT keys/k'), { account: 'demo', user: 'anna' }];
    await status(anna, 'DELETE keys/default');
    await expect(admin.request('issueS3Keys', user)).rejects.toMatchObject({ code: 'conflict' });
    await key.works();
    await finish(admin.request('changeKey', { ...user, body: {} }));
    expect([await key.works(), names()]).toEqual([false, ['default']]);
  });

  it('needs valid input, and no refusal reaches the Raft log', async () => {
    const { anna, status, calls } = await setUp();
    const lifetimes = [0, 1.5, 1e12, '1'].map((expiresInSeconds) => ({ expiresInSeconds }));
    for (const body of [{ readonly: true }, { readOnly: 1 }, { bucket: '' }, { bucket: 'a/b' }, [], 7, ...lifetimes])
      expect(await status(anna, 'PUT keys/k', body), JSON.stringify(body)).toBe(400);
    for (const name of ['default', 'a~b', '%ff', '', 'k?readOnly'])
      expect(await status(anna, `PUT keys/${name}`)).toBe(400);
    expect([await status(anna, 'DELETE keys/k'), await status({}, 'GET keys')]).toEqual([404, 401]);
    expect(calls.count('changeCredentials')).toBe(0);
  });
});

describe('concurrent and repeated requests', () => {
  it.each(['keys/x', 'members/x'])('for %s take effect once', async (path) => {
    const { anna, start, call, status, issue, calls, clock } = await setUp();
    const release = calls.hold('changeCredentials');
    const delayed = start(once(anna, 'a'), `PUT ${path}`);
    await settle();
    clock.advance(5);
    const retried = await call(once(anna, 'a'), `PUT ${path}`);
    release();
    expect([retried.status, await delayed, await call(once(anna, 'a'), `PUT ${path}`)]).toEqual([
      201,
      retried,
      retried,
    ]);
    expect(await status(once(anna, 'b'), `DELETE ${path}`)).toBe(200);
    expect(await status(once(anna, 'a'), `PUT ${path}`)).toBe(409);
    const namesake = await issue(anna, `PUT ${path}`);
    expect([await status(once(anna, 'b'), `DELETE ${path}`), await namesake.works()]).toEqual([200, true]);
  });

  it('commit nothing for a key that has been revoked meanwhile', async () => {
    const { anna, issue, start, status, calls, names } = await setUp();
    const leaked = await issue(anna, 'PUT keys/leaked');
    const release = calls.hold('changeCredentials');
    const late = start(leaked.headers, 'PUT keys/spare');
    await settle();
    await status(anna, 'DELETE keys/leaked');
    release();
    expect([(await late).status, names()]).toEqual([403, ['default']]);
  });

  it('keep the limit, and leave one unrestricted key', async () => {
    const { anna, start, finish, names } = await setUp();
    await Promise.all(Array.from({ length: 55 }, (_, place) => start(anna, `PUT keys/k${place}`)));
    expect(names()).toHaveLength(CREDENTIAL_LIMITS.keys + 1);
    await finish(
      Promise.all(
        names()
          .toReversed()
          .map((name) => start(anna, `DELETE keys/${name}`)),
      ),
    );
    expect(names()).toEqual(['default']);
  });

  it('of the client survive a lost response', async () => {
    const { anna, issue, swift, finish, names } = await setUp();
    let changes = 0;
    const handle = async (request: HttpRequest) => {
      const response = await finish(swift.handle(request));
      return request.method !== 'GET' && ++changes % 2 === 1 ? text(504, 'lost') : response;
    };
    const handler = { classify: swift.classify.bind(swift), handle };
    const server = await startObjectServer({ host: '127.0.0.1', port: 0, tls: null, handler, log: silentLog });
    onTestFinished(() => server.close());
    const { key } = await issue(anna, 'PUT keys/own');
    const environment = { ST_AUTH: `http://127.0.0.1:${server.port}/auth/v1.0`, ST_USER: 'demo:anna', ST_KEY: key };
    await withSession({ environment, clock: systemClock, signal: new AbortController().signal }, async (session) => {
      await createKey(session, 'new', { readOnly: false, bucket: null, expiresInSeconds: null });
      expect(await revokeKey(session, 'default')).toEqual({ name: 'default' });
      expect((await revokeKey(session, 'own')).warnings).toHaveLength(1);
    });
    expect([names(), changes]).toEqual([['new'], 6]);
  });
});

describe('a revocation', () => {
  it('passes both rate limits, and needs no object index', async () => {
    const { anna, start, status, issue, core, clock, calls, registry } = await setUp();
    await issue(anna, 'PUT keys/k');
    const addMany = (prefix: string) =>
      Promise.all(Array.from({ length: 60 }, (_, at) => start(anna, `PUT members/${prefix}${at}`)));
    expect((await addMany('a')).filter(({ status }) => status === 429)).toHaveLength(1);
    clock.advance(120_000);
    await addMany('b');
    expect(registry.usersOf('demo')).toHaveLength(CREDENTIAL_LIMITS.members + 1);
    Object.assign(core, {
      index: null,
      rateLimiter: new AccountRateLimiter(async () => ({ requests: 0, waitMs: 1 }), clock),
    });
    const lines = ['GET keys', 'DELETE keys/k', 'DELETE members/a0', 'POST members/a1/key'];
    expect(await Promise.all(lines.map((line) => status(anna, line)))).toEqual([429, 200, 200, 200]);
    expect(calls.count('saveBackup')).toBe(3);
  });

  it('holds with a warning if the store cannot take the registry backup', async () => {
    const { anna, call, issue, calls } = await setUp();
    const key = await issue(anna, 'PUT keys/k');
    for (let attempt = 0; attempt < 10; attempt++) calls.fail('saveBackup', 'no-space');
    expect((await call(anna, 'DELETE keys/k')).value.warnings).toEqual([expect.stringContaining('could undo it')]);
    expect(await key.works()).toBe(false);
  });

  it('works before the adoption, unlike a creation', async () => {
    const { anna, status, issue, raft } = await setUp();
    await issue(anna, 'PUT keys/k');
    await propose(raft, { type: 'recover', incarnation: 1 });
    expect([await status(anna, 'PUT keys/x'), await status(anna, 'DELETE keys/k')]).toEqual([409, 200]);
  });
});

describe('an account admin', () => {
  it('changes only the members of the account', async () => {
    const { anna, addUser, issue, call, status, names } = await setUp();
    await Promise.all([
      addUser('demo:root', { operator: true }),
      addUser('demo:bea'),
      addUser('other:x', { member: true }),
    ]);
    const carl = await issue(anna, 'PUT members/carl');
    const attempts = (headers: RequestHeaders, name: string) =>
      Promise.all([`DELETE members/${name}`, `POST members/${name}/key`].map((line) => status(headers, line)));
    for (const name of ['root', 'bea', 'anna']) expect(await attempts(anna, name)).toEqual([403, 403]);
    expect([await attempts(anna, 'x'), await attempts(carl.headers, 'carl')].flat()).toEqual([404, 404, 403, 403]);
    expect([await status(anna, 'PUT members/root'), await status(carl.headers, 'GET members')]).toEqual([409, 403]);
    expect((await call(anna, 'GET members')).value).toMatchObject([{ name: 'carl' }]);
    const phone = await issue(carl.headers, 'PUT keys/phone');
    await issue(anna, 'POST members/carl/key');
    expect([await carl.works(), await phone.works(), names('carl')]).toEqual([false, false, ['default']]);
  });

  it("cannot enter another account's bucket by the choice of a member's name", async () => {
    const { anna, addUser, issue, store, request } = await setUp();
    const [bob, intended] = [await addUser('other:bob'), await addUser('third:backup')];
    await issue(anna, 'PUT members/backup');
    const { headers: chosen } = await issue(anna, 'POST members/backup/key');
    const read = async (acl: string, headers: RequestHeaders) => {
      await store(bob, { method: 'PUT', path: 'other/box', headers: { 'x-container-read': acl } });
      return (await request({ method: 'HEAD', path: 'other/box' }, headers)).status;
    };
    expect([await read('*:backup', intended), await read('*:backup', chosen)]).toEqual([204, 403]);
    for (const acl of ['demo:backup', 'demo:*', '*:*']) expect(await read(acl, chosen), acl).toBe(204);
  });

  it("gives a new member none of a namesake's shares", async () => {
    const { anna, addUser, issue, status, store, request } = await setUp();
    const carl = await issue(anna, 'PUT members/carl');
    const shared = { method: 'PUT', path: 'other/box/a', body: '', headers: { 'x-object-sharing': 'read=demo:carl' } };
    await store(await addUser('other:bob'), { method: 'PUT', path: 'other/box' }, shared);
    const read = async ({ headers }: typeof carl) =>
      (await request({ method: 'GET', path: shared.path }, headers)).status;
    expect([await status(anna, 'PUT members/carl'), await read(carl)]).toEqual([409, 200]);
    await status(anna, 'DELETE members/carl');
    expect([await read(await issue(anna, 'PUT members/carl')), await read(carl)]).toEqual([403, 401]);
  });
});

it('renews all cached lookups with one query, and serves none without a quorum', async () => {
  const { anna, addUser, issue, clock, calls, authentication } = await setUp();
  const keys = [await issue(anna, 'PUT keys/a'), await issue(anna, 'PUT keys/b')];
  const useLater = async () => {
    clock.advance(5000);
    calls.started.length = 0;
    for (const key of keys) await key.works();
    return calls.started;
  };
  await useLater();
  await addUser('other:bob');
  expect(await useLater()).toEqual(['userChanges']);
  clock.advance(1000);
  calls.fail('userChanges', 'unavailable');
  expect(await stateOf(authentication.identify(keys[0]!.headers['x-auth-token']))).toBe('unavailable');
});

it("resolves an occasional S3 reader's bucket again only after its removal", async () => {
  const { anna, issue, store, sendS3, clock, objects } = await setUp();
  const { s3 } = await issue(anna, 'PUT keys/a');
  await store(anna, { method: 'PUT', path: 'demo/box' });
  const { calls } = vi.spyOn(objects, 'findBucket').mock;
  const readLater = async () => {
    clock.advance(5000);
    return `${(await sendS3(s3, 'GET', '/box')).status} after ${calls.length}`;
  };
  expect([await readLater(), await readLater()]).toEqual(['200 after 1', '200 after 1']);
  await store(anna, { method: 'DELETE', path: 'demo/box' });
  expect(await readLater()).toBe('404 after 2');
});
