/** The bearer token guards every route of the admin API on TCP, with and without TLS. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ROUTES } from '../../../src/gateway/admin/routes.ts';
import { selfSignedCertificate } from '../../sockets/certificate.ts';
import { ask, type Served, serve } from './serve.ts';

const TOKEN = 'Secret-token';
const authorization = `Bearer ${TOKEN}`;

describe.each([
  ['HTTP', http],
  ['HTTPS', https],
])('the admin API over %s', (_, protocol) => {
  const { cert, key } = selfSignedCertificate();
  const agent = new protocol.Agent({ keepAlive: true, maxSockets: 1, ca: cert });
  let directory: string;
  let served: Served;

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'arch-token-'));
    const tls = { certFile: join(directory, 'cert.pem'), keyFile: join(directory, 'key.pem') };
    writeFileSync(tls.certFile, cert);
    writeFileSync(tls.keyFile, key);
    served = await serve({ tcp: { host: '127.0.0.1', port: 0, token: TOKEN, tls: protocol === https ? tls : null } });
  });

  afterAll(async () => {
    agent.destroy();
    await served.stop();
    rmSync(directory, { recursive: true });
  });

  async function request(method: string, path: string, headers: Record<string, string> = {}, body = '') {
    const sent = protocol.request(`${served.server.url}${path}`, {
      method,
      agent,
      headers: { 'content-type': 'application/json', ...headers },
    });
    const response = await new Promise<http.IncomingMessage>((resolve, reject) =>
      sent.once('response', resolve).once('error', reject).end(body),
    );
    return {
      status: response.statusCode,
      headers: response.headers,
      body: await text(response),
      isReused: sent.reusedSocket,
    };
  }

  it('refuses every route without the token, and calls no operation', async () => {
    const others = ['/metrics', '/v1/openapi.json', '/unknown'].map((path) => ({
      method: 'GET',
      path,
    }));
    const calls = served.admin.calls.length;
    for (const { method, path } of [...ROUTES, ...others, { method: 'OPTIONS', path: '/v1/volumes' }]) {
      const { body, ...response } = await request(method, path.replace(/:\w+/g, 'disk'));
      const headers = {
        'www-authenticate': 'Bearer',
        connection: 'close',
        'content-type': expect.stringContaining('application/json'),
      };
      expect(response, `${method} ${path}`).toMatchObject({ status: 403, headers });
      expect(JSON.parse(body)).toMatchObject({
        error: { code: 'forbidden', hint: expect.stringContaining('Authorization: Bearer') },
      });
      expect(body).not.toContain(TOKEN);
    }
    expect((await request('HEAD', '/v1/volumes')).status).toBe(403);
    expect(served.admin.calls).toHaveLength(calls);
  });

  it('creates a volume only with the exact token in the Authorization header', async () => {
    const create = async (headers: Record<string, string>, query = '') =>
      (await request('POST', `/v1/volumes${query}`, headers, JSON.stringify({ name: 'disk', size: 512 }))).status;
    const wrong = [
      '',
      'Bearer',
      TOKEN,
      `Basic ${TOKEN}`,
      authorization.slice(0, -1),
      `${authorization}x`,
      `Bearer x${TOKEN}`,
    ];
    for (const value of [...wrong, `Bearer ${TOKEN.toLowerCase()}`])
      expect(await create({ authorization: value }), value).toBe(403);
    expect(await create({ 'x-auth-token': TOKEN, 'proxy-authorization': authorization }, `?token=${TOKEN}`)).toBe(403);
    expect([...served.admin.volumes.keys()]).toEqual([]);
    expect(await create({ authorization })).toBe(201);
  });

  it('checks the token of each request on a connection', async () => {
    expect((await request('GET', '/v1/volumes', { authorization })).status).toBe(200);
    expect(await request('GET', '/v1/volumes')).toMatchObject({ status: 403, isReused: true });
  });
});

it('an empty token admits no client', async () => {
  const served = await serve({ tcp: { host: '127.0.0.1', port: 0, token: '' } });
  for (const headers of [{}, { authorization: '' }, { authorization: 'Bearer ' }])
    expect((await ask(served.server.url!, 'GET', '/v1/volumes', undefined, headers)).status).toBe(403);
  await served.stop();
});
