/**
 * Header values beyond ASCII, on a real socket. In `fetch` as in the server, each character of a header value is one
 * byte.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { type ObjectServer, startObjectServer } from '../../../src/gateway/object-http/server.ts';
import type { RequestHeaders } from './client.ts';
import { Users } from './users.ts';
import { newWorld } from './world.ts';

const utf8 = (text: string) => Buffer.from(text).toString('latin1');
const VALUE = utf8('Zürich, Αθήνα, voilà');

const users = new Users(systemClock);
let server: ObjectServer;
let token: RequestHeaders;

async function request(method: string, path: string, headers: RequestHeaders = {}, body: string | null = null) {
  const response = await fetch(`http://127.0.0.1:${server.port}${path}`, {
    method,
    headers: { ...token, ...headers },
    body,
  });
  return { status: response.status, headers: response.headers, body: Buffer.from(await response.arrayBuffer()) };
}

beforeAll(async () => {
  token = await users.add('demo:anna', 'operator');
  const { swift } = newWorld(systemClock, { authentication: users.authentication });
  server = await startObjectServer({ host: '127.0.0.1', port: 0, tls: null, handler: swift, log: silentLog });
  await request('PUT', '/v1/AUTH_demo/box');
  await request('PUT', '/v1/AUTH_demo/box/%C3%A4', {}, 'content');
});

afterAll(() => server.close());

describe('a header value beyond ASCII', () => {
  it.each([
    ['x-account-meta-city', '/v1/AUTH_demo'],
    ['x-container-meta-city', '/v1/AUTH_demo/box'],
    ['x-object-meta-city', '/v1/AUTH_demo/box/%C3%A4'],
    ['content-disposition', '/v1/AUTH_demo/box/%C3%A4'],
  ])('in %s is returned byte for byte', async (name, path) => {
    await request('POST', path, { [name]: VALUE });
    for (const method of ['GET', 'HEAD'])
      for (const headers of [{}, { range: 'bytes=0-1' }, { 'if-match': 'another' }] as RequestHeaders[])
        expect((await request(method, path, headers)).headers.get(name), method).toBe(VALUE);
  });

  it('does not change the encoding of a listing', async () => {
    expect(String((await request('GET', '/v1/AUTH_demo/box')).body)).toBe('ä\n');
  });

  it('in the content type is returned byte for byte in each part of a multipart response', async () => {
    await request('POST', '/v1/AUTH_demo/box/%C3%A4', { 'content-type': `text/plain; name=${VALUE}` });
    const { body } = await request('GET', '/v1/AUTH_demo/box/%C3%A4', { range: 'bytes=0-0,2-2' });
    expect(body.toString('latin1')).toContain(`content-type: text/plain; name=${VALUE}\r\n`);
  });

  it('is percent-encoded as the source account of a copy', async () => {
    await request('PUT', '/v1/AUTH_%CE%A9/box');
    await request('PUT', '/v1/AUTH_%CE%A9/box/a', {}, 'content');
    const { status, headers } = await request('COPY', '/v1/AUTH_%CE%A9/box/a', { destination: 'box/b' });
    expect([status, headers.get('x-copied-from-account')]).toEqual([201, 'AUTH_%CE%A9']);
  });
});

describe('a key beyond ASCII', () => {
  it.each([
    ['grüne-Äpfel', utf8('grüne-Äpfel'), 200],
    ['κλειδί', utf8('κλειδί'), 200],
    ['grüne-Äpfel', 'grüne-Äpfel', 200],
    ['grüne-Äpfel', utf8('gröne-Äpfel'), 401],
  ])('%s sent as the bytes %j gets %i', async (key, sent, status) => {
    users.set('demo:bob', 'owner', key);
    expect((await request('GET', '/auth/v1.0', { 'x-auth-user': 'demo:bob', 'x-auth-key': sent })).status).toBe(status);
  });
});
