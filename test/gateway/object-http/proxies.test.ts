/** The object gateway behind a reverse proxy, configured as in node.toml. */
import { createHmac } from 'node:crypto';
import { describe, expect, it, onTestFinished } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { parseConfig } from '../../../src/daemon/config.ts';
import { createClientResolver } from '../../../src/gateway/object-http/proxies.ts';
import { startObjectServer } from '../../../src/gateway/object-http/server.ts';
import { type RequestHeaders, send } from '../swift/client.ts';
import { Users } from '../swift/users.ts';
import { newWorld } from '../swift/world.ts';

const NODE = `
name = "n1"
clusterId = "00112233445566778899aabbccddeeff"
listen = "/ip4/127.0.0.1/tcp/7001"
dataListen = "/ip4/127.0.0.1/tcp/7002"
store = { kind = "memory" }
[objects]
`;
const configOf = (keys: string) => parseConfig(`${NODE}listen = "127.0.0.1:0"\n${keys}`, 'node.toml').objects!;
const PROXIES = 'trustedProxies = ["10.0.0.0/24", "192.0.2.1", "fd00::/8"]';
const FORWARDED = {
  'x-forwarded-proto': 'https',
  'x-forwarded-host': 'files.example.org',
  'x-forwarded-for': '198.51.100.7',
};

const UNKNOWN = { isAddressUnknown: true, isSecure: false };

const resolve = (keys: string, peer: string, headers: RequestHeaders) =>
  createClientResolver(configOf(keys))({ scheme: 'http', host: 'node:8080', peer }, headers);

describe('forwarding headers', () => {
  it.each(['10.0.0.9', '::ffff:10.0.0.9', '192.0.2.1', 'fd00::1'])(
    'of the listed proxy %s set the origin and the client address',
    (peer) => {
      expect(resolve(PROXIES, peer, FORWARDED)).toEqual({
        origin: 'https://files.example.org',
        address: '198.51.100.7',
        isAddressUnknown: false,
        isSecure: true,
      });
      expect(resolve(PROXIES, peer, {})).toEqual({ origin: 'http://node:8080', address: peer, ...UNKNOWN });
    },
  );

  it.each(['127.0.0.1', '::ffff:127.0.0.1', '::1'])(
    'of the loopback peer %s set only the origin by default',
    (peer) => {
      expect(resolve('', peer, FORWARDED)).toEqual({
        origin: 'https://files.example.org',
        address: peer,
        ...UNKNOWN,
      });
    },
  );

  it.each([
    ['10.0.0.9', ''],
    ['10.0.1.9', PROXIES],
    ['127.0.0.1', PROXIES],
    ['127.0.0.1', 'trustedProxies = []'],
    ['', PROXIES],
  ])('of the peer %j only select HTTPS URLs with %j', (peer, keys) => {
    expect(resolve(keys, peer, FORWARDED)).toEqual({ origin: 'https://node:8080', address: peer, ...UNKNOWN });
  });

  it.each([
    ['203.0.113.1, 198.51.100.7', '198.51.100.7'],
    ['203.0.113.1, 198.51.100.7, 10.0.0.2', '198.51.100.7'],
    ['203.0.113.1, unknown', 'unknown'],
    ['10.0.0.3, 10.0.0.2', '10.0.0.3'],
  ])('with the chain %s name the client %s', (chain, address) => {
    expect(resolve(PROXIES, '10.0.0.9', { 'x-forwarded-for': chain }).address).toBe(address);
  });

  it('count as TLS only by the value of the nearest proxy', () => {
    expect(resolve(PROXIES, '10.0.0.9', { 'x-forwarded-proto': 'https, http' }).isSecure).toBe(false);
  });

  it.each<[RequestHeaders, string]>([
    [{ 'x-forwarded-proto': 'HTTPS, http' }, 'https://node:8080'],
    [{ 'x-forwarded-host': '[2001:db8::1]:8443, inner' }, 'http://[2001:db8::1]:8443'],
    [{ 'x-forwarded-proto': 'ftp', 'x-forwarded-host': 'user@host/path' }, 'http://node:8080'],
  ])('%j give the origin %s', (headers, origin) => {
    expect(resolve(PROXIES, '10.0.0.9', headers).origin).toBe(origin);
  });
});

describe('the server', () => {
  const READING = { Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::box/*' };

  async function start(keys: string, statements: object[] = []) {
    const users = new Users(systemClock);
    const token = await users.add('demo:anna', 'owner');
    const { swift, objects } = newWorld(systemClock, { authentication: users.authentication });
    await send(
      swift,
      { method: 'PUT', path: 'demo/box', headers: { 'x-container-meta-temp-url-key': 'secret' } },
      token,
    );
    await send(swift, { method: 'PUT', path: 'demo/box/a', body: '' }, token);
    const Statement = statements.map((each) => ({ ...READING, ...each }));
    const policy = { kind: 'policy', text: JSON.stringify({ Statement }) } as const;
    if (Statement.length > 0) await objects.changeConfiguration({ account: 'demo', container: 'box', ...policy });
    const server = await startObjectServer({ ...configOf(keys), handler: swift, log: silentLog });
    onTestFinished(() => server.close());
    return (path: string, headers: RequestHeaders) =>
      fetch(`http://127.0.0.1:${server.port}${path}`, { method: 'HEAD', headers });
  }

  it.each([
    ['', 'https://files.example.org'],
    ['publicUrl = "https://public.example.org/"', 'https://public.example.org'],
    ['publicUrl = "https://public.example.org:8443/swift"', 'https://public.example.org:8443/swift'],
  ])('with %j sends clients to %s', async (keys, url) => {
    const head = await start(keys);
    const { headers } = await head('/auth/v1.0', { ...FORWARDED, 'x-auth-user': 'demo:anna', 'x-auth-key': 'key' });
    expect(headers.get('x-storage-url')).toBe(`${url}/v1/AUTH_demo`);
  });

  it.each([
    ['trustedProxies = ["127.0.0.1"]', '198.51.100.7', 200],
    ['trustedProxies = ["127.0.0.1"]', '198.51.100.7, 203.0.113.1', 401],
    ['trustedProxies = ["127.0.0.1"]', 'unknown', 401],
    ['', '198.51.100.7', 401],
  ])(
    'with %j responds to a temporary URL for 198.51.100.0/24, forwarded for %s, with %i',
    async (keys, chain, status) => {
      const head = await start(keys);
      const url = temporaryUrlFor('198.51.100.0/24');
      expect((await head(url, { 'x-forwarded-for': chain })).status).toBe(status);
    },
  );

  describe.each<[string, RequestHeaders]>([
    ['', { 'x-forwarded-for': '127.0.0.9' }],
    ['', { forwarded: 'for=203.0.113.1' }],
    ['', { 'x-real-ip': '203.0.113.1' }],
    ['trustedProxies = ["127.0.0.1"]', {}],
    ['trustedProxies = ["127.0.0.1"]', { 'x-forwarded-for': 'unknown' }],
  ])('with %j and %j does not know the address, which', (keys, headers) => {
    const statusesOf = async (statements: object[]) => {
      const [direct, proxied] = [await start('', statements), await start(keys, statements)];
      return [(await direct('/v1/AUTH_demo/box/a', {})).status, (await proxied('/v1/AUTH_demo/box/a', headers)).status];
    };
    const on = (operator: string, value: string) => ({ Condition: { [operator]: { 'aws:SourceIp': value } } });

    it.each([on('IpAddress', '127.0.0.0/24'), on('NotIpAddress', '203.0.113.0/24'), on('Null', 'false')])(
      'does not meet the Allow %j',
      async (condition) => expect(await statusesOf([{ Effect: 'Allow', ...condition }])).toEqual([200, 401]),
    );

    it.each([on('IpAddress', '203.0.113.0/24'), on('NotIpAddress', '127.0.0.0/24')])(
      'meets the Deny %j',
      async (condition) =>
        expect(await statusesOf([{ Effect: 'Allow' }, { Effect: 'Deny', ...condition }])).toEqual([200, 401]),
    );

    it('is in no range of a temporary URL', async () => {
      expect((await (await start(keys))(temporaryUrlFor('127.0.0.0/24'), headers)).status).toBe(401);
    });
  });
});

function temporaryUrlFor(range: string): string {
  const [path, expires] = ['/v1/AUTH_demo/box/a', 9_999_999_999];
  const signature = createHmac('sha256', 'secret').update(`ip=${range}\nGET\n${expires}\n${path}`).digest('hex');
  return `${path}?temp_url_sig=${signature}&temp_url_expires=${expires}&temp_url_ip_range=${range}`;
}

describe('node.toml', () => {
  it.each([
    'example.org',
    'ftp://example.org',
    'https://a:b@example.org',
    'https://example.org?a',
    'https://example.org:x',
    'https://example.org/auth/v1.0',
  ])('rejects the public URL %s', (url) => {
    expect(() => configOf(`publicUrl = "${url}"`)).toThrow('objects.publicUrl');
  });

  it.each(['proxy.example.org', '10.0.0.0/', '10.0.0.0/33', 'fd00::/129', ''])(
    'rejects the trusted proxy %j',
    (range) => {
      expect(() => configOf(`trustedProxies = ["${range}"]`)).toThrow('objects.trustedProxies');
    },
  );

  it('rejects a public URL on a node that serves no objects', () => {
    expect(() => parseConfig(`${NODE}publicUrl = "https://example.org"`, 'node.toml')).toThrow(
      "needs 'objects.listen'",
    );
  });
});
