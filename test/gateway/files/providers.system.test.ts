/** The ways in which providers and networks differ, and how the operator learns of a broken set-up. */
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, request as forward } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import type { NodeConfig } from '../../../src/daemon/config.ts';
import { clientMethods } from '../../../src/gateway/files/oidc/client-authentication.ts';
import { SignOnMonitor } from '../../../src/gateway/files/oidc/monitor.ts';
import { Provider } from '../../../src/gateway/files/oidc/provider.ts';
import type { OidcSettings } from '../../../src/gateway/files/oidc/settings.ts';
import { checkSignOn } from '../../../src/setup/doctor/sign-on-checks.ts';
import { httpTransport, type Transport } from '../../../src/sockets/transport.ts';
import { selfSignedCertificate } from '../../sockets/certificate.ts';
import { CLIENT, startProvider } from '../../support/oidc-provider.ts';
import { NEW_ACCOUNTS, ORIGIN, setUp } from './sign-on-nodes.ts';

const SESSION = { token: expect.any(String) };
const redirectUris = [`${ORIGIN}/`];

function fileWith(content: string | Buffer): string {
  const directory = mkdtempSync(join(tmpdir(), 'sign-on-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'file'), content);
  return join(directory, 'file');
}

const confidential = (secret: string | Buffer = CLIENT.secret) => ({
  clientId: CLIENT.id,
  clientSecretFile: fileWith(secret),
});

/** `adapt` returns the header that the provider gets instead, or null for a refusal. */
function tokenEndpoint(adapt: (basic: string | undefined) => string | undefined | null) {
  const sent: string[] = [];
  const transport: Transport = (env, trust) => async (url, options) => {
    if (!url.endsWith('/token')) return httpTransport(env, trust)(url, options);
    const { authorization, ...headers } = options.headers;
    sent.push(authorization ? 'basic' : 'post');
    const basic = adapt(authorization && atob(authorization.slice('Basic '.length)));
    if (basic === null) return Response.json({ error: 'invalid_client' }, { status: 401 });
    const adapted = { ...headers, ...(basic && { authorization: `Basic ${btoa(basic)}` }) };
    return httpTransport(env, trust)(url, { ...options, headers: adapted });
  };
  return { sent, transport };
}

const withoutDecoding = (basic: string) => `${CLIENT.id}:${encodeURIComponent(basic.slice(CLIENT.id.length + 1))}`;

describe('client authentication', () => {
  it.each([
    ['accepts only standard Basic', 'auto', (basic?: string) => basic ?? null, 'basic basic'],
    ['does not decode Basic', 'auto', (basic?: string) => basic && withoutDecoding(basic), 'basic post post'],
    ['has only that', 'auto', (basic?: string) => (basic ? withoutDecoding(basic) : null), 'basic post basic basic'],
    ['accepts both', 'client_secret_post', (basic?: string) => basic, 'post post'],
  ] as const)('works at a provider that %s, with %s', async (_, clientAuthentication, adapt, expected) => {
    const { sent, transport } = tokenEndpoint(adapt);
    const { signIn } = await setUp({ ...confidential(), clientAuthentication }, { transport });
    expect([await signIn('x'), await signIn('x')]).toMatchObject([SESSION, SESSION]);
    expect(sent.join(' ')).toBe(expected);
  });

  it('sends the characters of Google and Entra ID unchanged', () => {
    const methods = clientMethods(
      { clientId: '1-a.example', clientAuthentication: 'client_secret_basic' } as never,
      'A_b~c',
    );
    const headers = new Headers();
    methods[0]!.authenticate({} as never, {} as never, new URLSearchParams(), headers);
    expect([methods.length, headers.get('authorization')]).toEqual([1, `Basic ${btoa('1-a.example:A_b~c')}`]);
  });

  it('reads a secret in UTF-16', async () => {
    const { signIn } = await setUp(confidential(Buffer.from(`\ufeff${CLIENT.secret}\r\n`, 'utf16le')));
    expect(await signIn('x')).toMatchObject(SESSION);
  });
});

describe('claims', () => {
  it('asks UserInfo only for what the ID token lacks', async () => {
    const { provider, signIn } = await setUp();
    provider.configure({ redirectUris, hasClaimsInIdToken: true });
    provider.people.set('x', { name: 'Anna', email_verified: true });
    expect([await signIn('x'), await signIn('guest')]).toMatchObject([SESSION, 'not-linked']);
    expect(provider.paths).not.toContain('/me');
  });

  it('lets a failure of UserInfo refuse only a person who needs a claim from it', async () => {
    const { provider, signIn, settings, lastDetail } = await setUp();
    await signIn('x');
    provider.faults.refusesUserInfo = true;
    expect([await signIn('x'), await signIn('y')]).toMatchObject([SESSION, 'provider-failed']);
    expect(lastDetail()).toMatch(/lacks the claim 'groups', and UserInfo has failed.*403/);
    settings.newAccounts = { ...NEW_ACCOUNTS, claim: 'iss', value: provider.issuer };
    expect(await signIn('y')).toMatchObject(SESSION);
  });

  it('logs whether the claim is absent or has other values', async () => {
    const { signIn, settings, log, lastDetail } = await setUp();
    await signIn('guest');
    const detail = `the claim 'groups' is ["ex-staff"], and lacks "staff"`;
    expect(log.warn.mock.lastCall![0]).toMatchObject({ code: 'not-linked', subject: 'guest', detail });
    settings.newAccounts = { ...NEW_ACCOUNTS, claim: 'realm_access.roles' };
    await signIn('x');
    expect(lastDetail()).toMatch(/'realm_access.roles' is in neither.*Present: .*groups/);
  });
});

describe('ID tokens', () => {
  it('follows a rotation of the signing key at once', async () => {
    const { provider, signIn } = await setUp();
    await signIn('x');
    provider.configure({ redirectUris, keyId: 'next' });
    expect(await signIn('x')).toMatchObject(SESSION);
  });

  it('names the algorithm of a token with a shared key', async () => {
    const { signIn, lastDetail } = await setUp({ ...confidential(), clientId: 'shared-key' });
    expect([await signIn('x'), lastDetail()]).toEqual(['provider-failed', expect.stringMatching(/HS256.*RS256/)]);
  });

  it('tolerates five minutes between the clocks, and names a larger difference', async () => {
    onTestFinished(() => void vi.useRealTimers());
    // The provider's tokens last 600 s.
    let behindSeconds = 600 + 290;
    const transport: Transport = (env, trust) => (url, options) =>
      httpTransport(env, trust)(url, options).finally(() => {
        if (url.endsWith('/token')) vi.setSystemTime(Date.now() + behindSeconds * 1000);
      });
    const { provider, signIn, lastDetail } = await setUp({}, { transport });
    provider.configure({ redirectUris, hasClaimsInIdToken: true });
    expect(await signIn('x')).toMatchObject(SESSION);
    behindSeconds = 600 + 310;
    expect([await signIn('x'), lastDetail()]).toEqual(['provider-failed', expect.stringContaining('910 s behind')]);
  });
});

async function startProxy() {
  const state = { requests: 0, refuses: false };
  const server = createServer((request, response) => {
    state.requests++;
    if (state.refuses) return void response.writeHead(403).end();
    const { method, headers } = request;
    request.pipe(
      forward(request.url!, { method, headers }, (reply) =>
        reply.pipe(response.writeHead(reply.statusCode!, reply.headers)),
      ),
    );
  }).on('connect', (request, socket) => {
    state.requests++;
    if (state.refuses) return void socket.end('HTTP/1.1 407 Authenticate\r\n\r\n');
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    const upstream = connect(Number(request.url!.split(':')[1]), '127.0.0.1');
    for (const each of [socket, upstream]) each.on('error', () => each.destroy());
    socket.pipe(upstream).pipe(socket);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { state, url: `http://anna:hidden@127.0.0.1:${(server.address() as AddressInfo).port}` };
}

describe('the network', () => {
  it('sends every request through the proxy, except with no_proxy', async () => {
    const { state, url } = await startProxy();
    const env = { http_proxy: url, no_proxy: '' };
    const { signIn } = await setUp({}, { env });
    // Two discoveries, the code, the keys and UserInfo.
    expect([await signIn('x'), state.requests]).toMatchObject([SESSION, 5]);
    env.no_proxy = '127.0.0.0/8';
    expect([await signIn('x'), state.requests]).toMatchObject([SESSION, 5]);
  });

  it('sends nothing for a provider on loopback to a proxy that is not on loopback', async () => {
    const { state, url } = await startProxy();
    // This address is not one of loopback, but leads to the listener there.
    const { signIn } = await setUp({}, { env: { http_proxy: url.replace('127.0.0.1', '0.0.0.0') } });
    expect([await signIn('x'), state.requests]).toMatchObject([SESSION, 0]);
  });

  it('connects directly if the proxy is only for other servers', async () => {
    const { state, url } = await startProxy();
    state.refuses = true;
    for (const http_proxy of [url, 'socks5://127.0.0.1:1'])
      expect(await (await setUp({}, { env: { http_proxy } })).signIn('x')).toMatchObject(SESSION);
  });

  it("trusts a private authority through a tunnel, and never shows the proxy's password", async () => {
    const { cert, key } = selfSignedCertificate();
    const [provider, { state, url }] = [await startProvider(Buffer.from(cert + key)), await startProxy()];
    provider.register(...redirectUris);
    const check = (caFile: string | null) => {
      const settings = { issuer: provider.issuer, clientId: 'public', clientSecretFile: null, caFile } as OidcSettings;
      return new Provider({ settings, clock: systemClock, env: { https_proxy: url } }).check();
    };
    expect([await check(fileWith(cert)), state.requests]).toMatchObject([{ bypassesProxy: false }, 1]);
    await expect(check(null)).rejects.toThrow('for a private CA, set files.oidc.caFile');
    state.refuses = true;
    await expect(check(null)).rejects.toThrow(/^(?!.*hidden).*no tunnel \(HTTP 407\)/);
  });
});

describe('a broken set-up', () => {
  it('is a finding before any sign-in, until it is repaired', async () => {
    const client = confidential('');
    const { monitor, clock } = await setUp(client);
    await expect.poll(() => monitor.sample()).toContain('is empty');
    writeFileSync(client.clientSecretFile, CLIENT.secret);
    clock.advance(15_000);
    await expect.poll(() => monitor.sample()).toBe(null);
  });

  it('is a finding after repeated refusals of the secret, but not after made-up callbacks', async () => {
    const client = confidential();
    const { monitor, signIn, visit, end } = await setUp(client);
    const attempt = await visit('x');
    for (const change of [
      ['iss=', 'iss=x'],
      ['code=', 'code=x'],
      ['code=', 'error=x'],
    ] as const)
      for (const _ of [1, 2]) await end({ ...attempt, query: attempt.query.replace(change[0], change[1]) });
    writeFileSync(client.clientSecretFile, 'expired');
    expect([await signIn('x'), monitor.sample()]).toEqual(['provider-failed', null]);
    await signIn('x');
    expect(monitor.sample()).toMatch(/refuses the client \(invalid_client.*has expired/);
    writeFileSync(client.clientSecretFile, CLIENT.secret);
    expect([await signIn('x'), monitor.sample()]).toMatchObject([SESSION, null]);
  });

  it('stays a finding if a new secret is wrong, and ends when that is replaced', async () => {
    let [nowMs, fingerprint] = [0, 'right'];
    const check = async () => ({ fingerprint, bypassesProxy: false });
    const monitor = new SignOnMonitor(check, { ...systemClock, nowMs: () => nowMs }, silentLog);
    const sampleAfterCheck = async () => {
      nowMs += 20_000;
      monitor.sample();
      await new Promise(setImmediate);
      return monitor.sample();
    };
    await sampleAfterCheck();
    fingerprint = 'wrong';
    for (const _ of [1, 2]) monitor.recordFault('refused');
    expect(await sampleAfterCheck()).toBe('refused');
    fingerprint = 'right';
    expect(await sampleAfterCheck()).toBe(null);
  });

  it('is found by doctor', async () => {
    const { settings } = await setUp(confidential());
    const check = async (changes: Partial<OidcSettings>) => {
      const config = { name: 'n1', objects: {}, files: { publicUrl: ORIGIN, oidc: { ...settings, ...changes } } };
      const findings = await checkSignOn(config as NodeConfig, {}, systemClock);
      return findings.map(({ severity, finding }) => `${severity}: ${finding}`).join();
    };
    expect(await check({})).toBe('');
    expect(await check(confidential('wrong'))).toMatch(/^warning: .*refuses the client/);
    expect(await check({ clientSecretFile: `${settings.clientSecretFile}.old` })).toMatch(/^error: .*ENOENT/);
    expect(await check({ caFile: settings.clientSecretFile })).toMatch(/^error: .*no certificate/);
    expect(await check({ issuer: `${settings.issuer}/` })).toMatch(/^error: .*must be exactly/);
    expect(await check({ issuer: ORIGIN })).toMatch(/^warning: .*ECONNREFUSED/);
  });
});
