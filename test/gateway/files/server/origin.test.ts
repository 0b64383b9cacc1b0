import { createHmac } from 'node:crypto';
import { expect, it } from 'vitest';
import { parseConfig } from '../../../../src/daemon/config.ts';
import { objectsTable } from '../../../../src/setup/local/new-node.ts';
import { startListeners } from './listeners.ts';

it('serves none of the requests without a token that the gateway serves', async () => {
  const { call, put, ticket, anna, gateway } = await startListeners();
  const path = '/v1/AUTH_demo/b/x.html';
  await put('x.html', 'uploaded', { 'x-object-public': 'true' });
  await call('POST', '/v1/AUTH_demo/b', { ...anna, 'x-container-read': '.r:*', 'x-container-meta-temp-url-key': 'k' });
  const signature = createHmac('sha256', 'k').update(`GET\n9999999999\n${path}`).digest('hex');
  const urls = {
    [gateway + path]: 401,
    [`${gateway}${path}?temp_url_expires=9999999999&temp_url_sig=${signature}`]: 403,
    [(await call('HEAD', path)).headers.get('x-object-public')!]: 403,
    [(await ticket({ name: 'x.html' })).url]: 404,
  };
  for (const [url, status] of Object.entries(urls)) {
    expect(await (await fetch(url)).text()).toBe('uploaded');
    for (const headers of [{}, { 'x-auth-token': 'wrong' }])
      expect((await call('GET', url.slice(gateway.length), headers)).status).toBe(status);
  }
});

it('makes an object opaque and uncacheable, shows its metadata to HEAD, and allows no other origin', async () => {
  const { call, put, anna } = await startListeners();
  const stored = { 'content-type': 'text/javascript', 'cache-control': 'max-age=999', 'content-disposition': 'inline' };
  await put('x.js', 'code', stored);
  await call('POST', '/v1/AUTH_demo/b', { ...anna, 'x-container-meta-access-control-allow-origin': '*' });
  const headersOf = async (method: string) =>
    Object.fromEntries((await call(method, '/v1/AUTH_demo%2Fb%2Fx.js', { ...anna, origin: 'http://a.test' })).headers);
  expect(await headersOf('GET')).toMatchObject({
    'content-type': 'application/octet-stream',
    'content-disposition': 'attachment',
    'cache-control': 'no-store',
    'content-security-policy': expect.stringMatching(/sandbox$/),
  });
  expect(await headersOf('GET')).not.toHaveProperty('access-control-allow-origin');
  expect(await headersOf('HEAD')).toMatchObject(stored);
  await call('PUT', '/v1/AUTH_demo/b/x.js', { ...anna, pragma: 'no-cache', 'cache-control': 'no-cache' }, 1);
  expect(await headersOf('HEAD')).not.toHaveProperty('cache-control');
});

it("announces the gateway under the client's host name, and refuses to share its origin", async () => {
  const { call, gateway } = await startListeners();
  const { port } = new URL(gateway);
  const info = await call('GET', '/info', { 'x-forwarded-host': 'a.test' });
  expect(await info.json()).toMatchObject({ files: { gateway_url: `http://a.test:${port}` } });
  expect((await call('GET', '/', { 'x-forwarded-host': `a.test:${port}` })).status).toBe(421);
});

const NODE = `name = "n1"
clusterId = "${'0'.repeat(32)}"
listen = "/ip4/127.0.0.1/tcp/1"
dataListen = "/ip4/127.0.0.1/tcp/2"
store.kind = "memory"
objects.listen = "127.0.0.1:3"
`;
const PROXIED = 'files.listen = "127.0.0.1:4"\nfiles.publicUrl = "https://a.test"\n';

it.each([
  ['files.listen = "127.0.0.1:3"', 'must differ'],
  ['files.listen = "0.0.0.0:4"', 'non-loopback'],
  ['files.publicUrl = "https://a.test/files"', 'without a path'],
  [PROXIED, "needs 'objects.publicUrl'"],
  [`${PROXIED}objects.publicUrl = "https://A.test:443/objects"`, 'differ in host or port'],
  [`${PROXIED}objects.publicUrl = "http://b.test"`, 'must use HTTPS'],
  [`${PROXIED}objects.publicUrl = "https://s3.b.test"\nobjects.domain = "b.test"`, "a bucket's name"],
])('refuses the configuration %j', (keys, message) => {
  expect(() => parseConfig(NODE + keys, '/node.toml')).toThrow(message);
});

it("applies the gateway's TLS rule to --files", () => {
  const gateway = { listen: '127.0.0.1:80', cert: null, key: null, insecure: false, files: '0.0.0.0:81' };
  expect(() => objectsTable(gateway)).toThrow(/--files .* without TLS/);
  expect(objectsTable({ ...gateway, insecure: true }).files).toEqual({ listen: '0.0.0.0:81' });
});
