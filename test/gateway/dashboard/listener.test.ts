/** The dashboard on a node's TCP listener: its files, its sessions, and the Host and Origin checks. */
import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { Principal } from '../../../src/api/roles.ts';
import {
  MAX_SESSIONS,
  MAX_SESSIONS_PER_CALLER,
  SESSION_LIFETIME_MS,
  Sessions,
} from '../../../src/gateway/dashboard/sessions.ts';
import { longOnly } from '../../support/long-only.ts';
import { ask, type Served, serve } from '../admin/serve.ts';
import { bearer, openImport, withSession } from './requests.ts';

let served: Served;
let url: string;
let fileToken = 'first';

beforeAll(async () => {
  served = await serve({ tcp: { host: '127.0.0.1', port: 0, token: () => fileToken } });
  url = served.server.url!;
});
afterAll(() => served.stop());

const get = (path: string, headers: Record<string, string> = {}) => ask(url, 'GET', path, undefined, headers);
const post = (headers: Record<string, string>) => ask(url, 'POST', '/v1/sessions', undefined, headers);

async function signIn(token = fileToken, headers: Record<string, string> = {}) {
  const { status, json } = await post({ ...bearer(token), ...headers });
  expect(status).toBe(201);
  return withSession(json.secret);
}

describe('the page', () => {
  it('needs no token, and has a policy that allows only its own scripts', async () => {
    const { status, headers, text } = await get('/?from=bookmark');
    expect([status, headers['cache-control'], headers['x-content-type-options']]).toEqual([200, 'no-store', 'nosniff']);
    expect(text).toContain('data-sign-in="token"');
    expect(String(headers['content-security-policy']).split('; ')).toEqual([
      "default-src 'none'",
      "script-src 'self'",
      "style-src 'self'",
      "img-src 'self'",
      "connect-src 'self'",
      "worker-src 'none'",
      "base-uri 'none'",
      "form-action 'none'",
      "frame-ancestors 'none'",
      "require-trusted-types-for 'script'",
      "trusted-types 'none'",
    ]);
  });

  it('has assets that are cached for ever, and compressed for clients that accept it', async () => {
    const main = /\/assets\/[0-9a-f]{16}\/main\.js/.exec((await get('/')).text)![0];
    const plain = await get(main, { 'accept-encoding': 'br, gzip; q=0' });
    expect(plain.headers).toMatchObject({
      'content-type': 'text/javascript; charset=utf-8',
      'cache-control': 'public, max-age=31536000, immutable',
      vary: 'accept-encoding',
    });
    expect(plain.text).toContain('Skip to content');
    const compressed = await fetch(`${url}${main}`);
    expect([compressed.headers.get('content-encoding'), await compressed.text()]).toEqual(['gzip', plain.text]);
  });

  it('preloads the chart library, and imports it on demand, both by relative URLs', async () => {
    const preloads = (await get('/')).text.matchAll(/"modulepreload" href="\.(\/assets\/\w+)\/(uPlot[^"]+)"/g);
    const [, directory, library] = preloads.next().value ?? [];
    expect((await get(`${directory}/${library}`)).status).toBe(200);
    expect((await get(`${directory}/main.js`)).text).toContain(`import("./${library}")`);
  });

  it('has no file outside its bundle', async () => {
    const directory = /\/assets\/[0-9a-f]{16}/.exec((await get('/')).text)![0];
    const paths = ['../page.ts', '..%2Fpage.ts', '%2e%2e/page.ts', 'tsconfig.json', '__proto__', '', 'main.js%00'];
    for (const path of [...paths.map((each) => `${directory}/${each}`), '/assets/0000000000000000/main.js']) {
      const { status, headers } = await get(path);
      expect([path, status, headers['cache-control']]).toEqual([path, 404, 'no-store']);
    }
  });
});

describe('a session', () => {
  it("has its token's role", async () => {
    const { json } = await post(bearer(await served.createToken('viewer', 'reader')));
    expect(json).toEqual({ secret: expect.any(String), name: 'viewer', role: 'reader', expiresAt: expect.any(String) });
    expect((await get('/v1/volumes', withSession(json.secret))).status).toBe(200);
    expect((await ask(url, 'DELETE', '/v1/volumes/a', undefined, withSession(json.secret))).status).toBe(403);
  });

  it('sets no cookie and no CORS header, and works only in its own header', async () => {
    const { json, headers } = await post({ ...bearer(fileToken), origin: url });
    const preflight = await ask(url, 'OPTIONS', '/v1/volumes', undefined, {
      origin: 'http://127.0.0.1:1',
      'access-control-request-method': 'POST',
    });
    const names = Object.keys({ ...headers, ...preflight.headers });
    expect(names.filter((name) => /cookie|^access-control/.test(name))).toEqual([]);
    expect(headers).toMatchObject({ 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' });
    for (const misplaced of [{ cookie: `x-archipelago-session=${json.secret}` }, bearer(json.secret)])
      expect((await get('/v1/volumes', misplaced)).status).toBe(403);
  });

  it('is created neither by a session, nor on the admin socket, nor by a wrong token', async () => {
    expect((await post(await signIn())).status).toBe(403);
    expect((await ask(served.socketPath, 'POST', '/v1/sessions')).status).toBe(403);
    expect((await post(bearer('wrong'))).status).toBe(403);
  });

  it('ends at sign-out with its open streams, and leaves other sessions alone', async () => {
    const [session, other] = [await signIn(), await signIn()];
    const stream = await openImport(url, session, 'signed-out');
    expect((await ask(url, 'DELETE', '/v1/sessions/current', undefined, session)).status).toBe(200);
    await stream.closed;
    expect(await get('/v1/volumes', session)).toMatchObject({ status: 401, headers: { 'www-authenticate': 'Bearer' } });
    expect((await get('/v1/volumes', other)).status).toBe(200);
  });

  it('ends with its open streams when its token is revoked', async () => {
    const session = await signIn(await served.createToken('leaver', 'operator'));
    const stream = await openImport(url, session, 'revoked');
    await served.removeToken('leaver');
    await stream.closed;
    expect((await get('/v1/volumes', session)).status).toBe(401);
  });

  it('ends when the token file changes, and stays ended', async () => {
    const session = await signIn();
    for (fileToken of ['second', 'first']) expect((await get('/v1/volumes', session)).status).toBe(401);
  });
});

describe('the Host and Origin checks', () => {
  const proxied = { host: '127.0.0.1:7480', origin: 'https://storage.example' };

  it.each([
    { host: 'n1.example:7480', origin: 'http://n1.example:7480' },
    { host: 'N1.example:443', origin: 'https://n1.example' },
    { host: '[fd00::1]:7480', origin: 'http://[fd00::1]:7480' },
    { ...proxied, 'sec-fetch-site': 'same-origin' },
    { ...proxied, 'x-forwarded-host': 'storage.example' },
  ])('allow %j', async (headers) => {
    expect((await get('/v1/volumes', { ...(await signIn(fileToken, headers)), ...headers })).status).toBe(200);
  });

  it.each([
    { origin: 'http://n1.example:8080' },
    { origin: 'http://n1.example' },
    { origin: 'http://other.example:7480' },
    { origin: 'null' },
    { origin: 'null', 'sec-fetch-site': 'same-origin' },
    { origin: 'http://other.example', 'sec-fetch-site': 'same-origin' },
    { origin: 'not a URL' },
    { 'sec-fetch-site': 'same-site' },
    { 'sec-fetch-site': 'cross-site' },
    { host: 'rebound.example:7480', origin: 'http://rebound.example:7480' },
    { host: 'rebound.example:7480' },
  ])('refuse %j for a session, but not for a token', async (foreign) => {
    const own = { host: 'n1.example:7480' };
    const session = await signIn(fileToken, { ...own, origin: 'http://n1.example:7480' });
    const headers = { ...own, ...foreign } as Record<string, string>;
    expect((await get('/v1/volumes', { ...session, ...headers })).status).toBe(403);
    expect((await get('/v1/volumes', { ...bearer(fileToken), ...headers })).status).toBe(200);
    expect((await get('/v1/volumes', { ...session, ...own })).status).toBe(200);
  });

  it.each(['http://127.0.0.1:1', 'null'])('refuse a sign-in from the origin %s', async (origin) => {
    expect((await post({ ...bearer(fileToken), origin })).status).toBe(403);
  });
});

describe('the limits of sessions', () => {
  function setUp() {
    const clock = new ManualClock();
    const sessions = new Sessions(clock);
    const create = (fields: Partial<Principal> = {}) => {
      const caller: Principal = { name: 'a', role: 'admin', via: 'token', expiresAt: null, isValid: () => true };
      const { secret, expiresAt } = sessions.create({ ...caller, ...fields }, {});
      const stream = new PassThrough();
      return { stream, expiresAt, principal: sessions.authenticate(withSession(secret), stream) };
    };
    return { clock, sessions, create };
  }

  it.each([
    [null, SESSION_LIFETIME_MS],
    [new Date(2 * SESSION_LIFETIME_MS).toISOString(), SESSION_LIFETIME_MS],
    [new Date(5000).toISOString(), 5000],
  ])('end one whose token expires at %s after %d ms', async (expiresAt, lifetimeMs) => {
    const { clock, create } = setUp();
    const session = create({ expiresAt });
    expect(Date.parse(session.expiresAt)).toBe(lifetimeMs);
    clock.advance(lifetimeMs - 1);
    expect([session.principal.isValid(), session.stream.destroyed]).toEqual([true, false]);
    clock.advance(1);
    expect(session.principal.isValid()).toBe(false);
    await once(session.stream, 'close');
  });

  it("replace a caller's oldest session, and no session of another caller", () => {
    const { create } = setUp();
    const all = [create({ name: 'b' }), ...Array.from({ length: MAX_SESSIONS_PER_CALLER + 1 }, () => create())];
    expect(all.filter(({ principal }) => !principal.isValid())).toEqual([all[1]]);
  });

  longOnly(it)('refuse a sign-in at the total limit, until a token is revoked', () => {
    const { create } = setUp();
    let revoked = -1;
    for (let index = 0; index < MAX_SESSIONS; index++) create({ name: `${index}`, isValid: () => index !== revoked });
    expect(() => create()).toThrow('its limit');
    revoked = 7;
    expect(create().principal.isValid()).toBe(true);
  });
});
