/** Which tokens reach Keystone, how often, and what its responses mean. */
import { expect, it, vi } from 'vitest';
import { KeystoneClient } from '../../../src/services/keystone/client.ts';
import {
  GRANT_MS,
  MAX_CACHED,
  MAX_PENDING,
  MAX_RUNNING,
  REFUSAL_MS,
} from '../../../src/services/keystone/validations.ts';
import { proxyFor } from '../../../src/sockets/proxy.ts';
import type { Transport } from '../../../src/sockets/transport.ts';
import { TestClock } from '../../objects/support.ts';
import { keystoneTime, PROJECT, rolesNamed, tokenDocument } from '../../support/keystone-token.ts';
import { longOnly } from '../../support/long-only.ts';
import { fernetToken, HOME, SETTINGS, setUp } from './site.ts';

it('sends Keystone nothing but tokens of its own two forms', async () => {
  const { statusOf, keystone, addUser, admin } = await setUp();
  const own = (await addUser('demo:anna'))['x-auth-token']!;
  expect(await statusOf(own, 'HEAD /v1/AUTH_demo')).toBe(204);
  const { key, s3 } = await admin.request('addUser', { body: { account: 'demo', user: 'bob' } } as never);
  const fernet = fernetToken(0);
  const others = [`${own}x`, own.slice('AUTH_tk'.length), `AUTH_tk${fernet}`, `${fernet}, ${own}`, `${fernet}\n`];
  for (const token of [...others, key, s3!.secretKey, '', fernet.repeat(12)]) expect(await statusOf(token)).toBe(401);
  expect(keystone).not.toHaveBeenCalled();
  for (const token of [fernet, 'eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJ4In0.c2ln']) expect(await statusOf(token)).toBe(401);
  expect(keystone).toHaveBeenCalledTimes(2);
});

it.each<[string, object, RegExp]>([
  ['has no scope', { project: undefined, roles: undefined }, /scoped to a project/],
  ['has the scope of a domain', { project: undefined, domain: { id: PROJECT } }, /scoped to a project/],
  ['has the scope of the system', { project: undefined, system: { all: true } }, /scoped to a project/],
  ['has a domain as its project', { is_domain: true }, /scoped to a project/],
  ['has a chosen project id', { project: { id: 'demo' } }, /32 hexadecimal/],
  ['has another role', { roles: rolesNamed('admin', 'members') }, /no role/],
  ["has a domain's own role", { roles: [{ name: 'member', domain_id: 'd' }] }, /no role/],
  ['has access rules', { application_credential: { access_rules: [] } }, /access rules/],
  ['is bound to a certificate', { oauth2_credential: { 'x5t#S256': 'x' } }, /certificate/],
])('refuses a token that %s, and creates no account', async (_title, changes, message) => {
  const { send, issue, registry } = await setUp();
  expect(await send(issue(changes), `GET ${HOME}`)).toMatchObject({
    status: 403,
    text: expect.stringMatching(message),
  });
  expect(registry.users()).toEqual([]);
});

it('honors a revoked token for a minute at most, and an expired one not at all', async () => {
  const { statusOf, issue, revoke, clock, keystone } = await setUp();
  const [revoked, short] = [issue(), issue({ expires_at: keystoneTime(Math.floor(clock.wallMs()) + 5000) })];
  expect([await statusOf(revoked), await statusOf(short)]).toEqual([204, 204]);
  revoke(revoked);
  clock.advance(5000);
  expect(await statusOf(short)).toBe(401);
  clock.advance(GRANT_MS - 5001);
  expect([await statusOf(revoked), keystone.mock.calls.length]).toEqual([204, 2]);
  clock.advance(1);
  expect([await statusOf(revoked), await statusOf(revoked), keystone.mock.calls.length]).toEqual([401, 401, 3]);
  clock.advance(REFUSAL_MS);
  expect([await statusOf(revoked), keystone.mock.calls.length]).toEqual([401, 4]);
});

it.each<[string, (token: string) => Response]>([
  ['is unreachable', () => Response.error().json() as never],
  ['fails', (token) => Response.json({ error: { code: 500, message: token } }, { status: 500 })],
  ['forbids the validation', (token) => Response.json({ error: { code: 403, message: token } }, { status: 403 })],
  ["is behind a proxy's login", (token) => new Response(token, { status: 401 })],
  ['has another URL', (token) => new Response(`<p>${token}`, { status: 404 })],
  ['redirects', () => Response.redirect('http://127.0.0.1:2/')],
  ['sends no JSON', (token) => new Response(token)],
  ['omits the expiry', () => Response.json(tokenDocument(0, { expires_at: null }))],
])('responds with 503 while Keystone %s, and logs that once and without the token', async (_title, fault) => {
  const { statusOf, send, issue, clock, keystone, respond, log, nodes } = await setUp();
  const [known, unknown] = [issue(), issue()];
  await statusOf(known);
  keystone.mockImplementation(async (token) => fault(token));
  expect([await statusOf(known), await statusOf(unknown)]).toEqual([204, 503]);
  clock.advance(GRANT_MS);
  const response = await send(known, `GET ${HOME}`);
  expect(response).toMatchObject({ status: 503, headers: { 'x-error-code': 'unavailable' } });
  const problem = nodes[0]!.tokens.validations.sample();
  expect(log.warn.mock.calls).toEqual([[{ detail: problem }, 'Keystone cannot validate tokens']]);
  expect(JSON.stringify([problem, response])).not.toContain('gAAAAA');
  keystone.mockImplementation(respond);
  expect([await statusOf(unknown), nodes[0]!.tokens.validations.sample()]).toEqual([204, null]);
});

it('responds with 503 after ten seconds without a response, also to the requests that wait for a slot', async () => {
  const { statusOf, issue, clock, keystone } = await setUp();
  keystone.mockImplementation(() => new Promise(() => {}));
  const statuses = Array.from({ length: MAX_RUNNING + 1 }, () => statusOf(issue()));
  await vi.waitFor(() => expect(keystone).toHaveBeenCalledTimes(MAX_RUNNING));
  clock.advance(10_000);
  expect(new Set(await Promise.all(statuses))).toEqual(new Set([503]));
});

it('bounds the validations of invented tokens, and renews a known token beside them', async () => {
  const { statusOf, issue, clock, keystone, respond } = await setUp();
  const known = issue();
  await Promise.all([statusOf(known), statusOf(known)]);
  expect(keystone).toHaveBeenCalledTimes(1);
  clock.advance(GRANT_MS);
  const gate = Promise.withResolvers<void>();
  keystone.mockClear().mockImplementation(async (token) => {
    if (token !== known) await gate.promise;
    return respond(token);
  });
  const flood = Array.from({ length: MAX_PENDING }, (_, place) => statusOf(fernetToken(1000 + place)));
  await vi.waitFor(() => expect(keystone).toHaveBeenCalledTimes(MAX_RUNNING));
  expect([await statusOf(fernetToken(999)), await statusOf(known)]).toEqual([503, 204]);
  expect(keystone).toHaveBeenCalledTimes(MAX_RUNNING + 1);
  gate.resolve();
  expect(new Set(await Promise.all(flood))).toEqual(new Set([401]));
});

longOnly(it)(
  'forgets the oldest refusal, but no grant, when invented tokens fill the cache',
  { timeout: 60_000 },
  async () => {
    const { nodes, issue, keystone } = await setUp();
    const { validations } = nodes[0]!.tokens;
    const known = issue();
    await validations.verdictOn(known);
    for (let place = 0; place <= MAX_CACHED; place++) await validations.verdictOn(fernetToken(1000 + place));
    keystone.mockClear();
    for (const token of [known, fernetToken(1001), fernetToken(1000)]) await validations.verdictOn(token);
    expect(keystone.mock.calls).toEqual([[fernetToken(1000)]]);
  },
);

it('checks the URL while no client sends a token', async () => {
  const { nodes, keystone, clock } = await setUp();
  const { validations } = nodes[0]!.tokens;
  await vi.waitFor(() => expect(validations.sample()).toContain("not that of Keystone's API v3 (HTTP status 401)"));
  expect(keystone).toHaveBeenCalledTimes(1);
  keystone.mockImplementation(async () => Response.json({ version: { id: 'v3.14' } }));
  clock.advance(15_000);
  await vi.waitFor(() => expect(validations.sample()).toBeNull());
});

it.each([
  ['http://127.0.0.1:1/v3', undefined],
  ['http://[::1]:1/v3', undefined],
  ['http://localhost:1/v3', undefined],
  ['https://keystone.test/v3', 'proxy.test'],
])('sends a token to %s through the proxy %s', async (url, proxy) => {
  const proxies: unknown[] = [];
  const transport: Transport = (env) => async (target) => {
    proxies.push(proxyFor(new URL(target), env)?.hostname);
    return Response.json({ error: { code: 401 } }, { status: 401 });
  };
  const env = { all_proxy: 'http://proxy.test' };
  const client = new KeystoneClient({ settings: { ...SETTINGS, url }, env, clock: new TestClock(), transport });
  await client.validate(fernetToken(1), new AbortController().signal);
  expect(proxies).toEqual([proxy]);
});
