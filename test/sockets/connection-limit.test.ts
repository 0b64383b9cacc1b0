/** Idle connections lock no other client out of the admin API or the object gateway. */
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { silentLog } from '../../src/base/index.ts';
import { startObjectServer } from '../../src/gateway/object-http/server.ts';
import { serve } from '../gateway/admin/serve.ts';
import { newWorld } from '../gateway/swift/world.ts';
import { selfSignedCertificate } from './certificate.ts';

const host = '127.0.0.1';
const { cert, key } = selfSignedCertificate();
const directory = mkdtempSync(join(tmpdir(), 'limit-'));
const files = { certFile: join(directory, 'cert'), keyFile: join(directory, 'key') };
writeFileSync(files.certFile, cert);
writeFileSync(files.keyFile, key);
afterAll(() => rmSync(directory, { recursive: true }));

async function open(port: number, { isTls = false, localAddress = host } = {}): Promise<Socket> {
  const tcp = connect({ host, port, localAddress });
  const socket = isTls ? connectTls({ host, socket: tcp, ca: cert }) : tcp;
  onTestFinished(() => void socket.destroy());
  await once(socket, isTls ? 'secureConnect' : 'connect');
  // The server may reset it.
  return socket.on('error', () => undefined).resume();
}

/** Connections that send nothing, not even a TLS handshake. */
async function openIdle(port: number, count: number): Promise<void> {
  await Promise.all(Array.from({ length: count }, () => open(port)));
}

function statusOf(socket: Socket, request: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    if (socket.closed) resolve('closed');
    socket.once('data', (response) => resolve(String(response).split(' ')[1])).once('close', () => resolve('closed'));
    socket.write(request);
  });
}

describe.each([
  ['HTTP', false],
  ['HTTPS', true],
])('the admin API on %s', (_, isTls) => {
  const headers = 'Host: node\r\nAuthorization: Bearer secret\r\n';
  const scrape = `GET /metrics HTTP/1.1\r\n${headers}\r\n`;

  it('serves authenticated connections and other addresses despite too many idle connections', async () => {
    const served = await serve({ tcp: { host, port: 0, token: 'secret', tls: isTls ? files : null } });
    onTestFinished(() => served.stop());
    const port = Number(new URL(served.server.url!).port);
    const body = '{"name":"disk","size":512}';
    const authenticated = await open(port, { isTls });
    const post =
      `POST /v1/volumes HTTP/1.1\r\n${headers}Content-Type: application/json\r\nContent-Length: ` +
      `${body.length}\r\nExpect: 100-continue\r\n\r\n`;
    expect(await statusOf(authenticated, post)).toBe('100');
    const ofAnotherAddress = await open(port, { isTls, localAddress: '127.0.0.2' });
    await openIdle(port, 300);
    expect(await statusOf(await open(port, { isTls }), scrape)).toBe('200');
    expect(await statusOf(ofAnotherAddress, scrape)).toBe('200');
    expect(await statusOf(authenticated, body)).toBe('201');
  });
});

it('the object gateway closes connections without a TLS handshake in favour of other ones', async () => {
  const server = await startObjectServer({
    host,
    port: 0,
    tls: files,
    handler: newWorld().swift,
    log: silentLog,
    maxConnections: 3,
  });
  onTestFinished(() => server.close());
  const info = 'GET /info HTTP/1.1\r\nHost: node\r\n\r\n';
  const established = await open(server.port, { isTls: true });
  expect(await statusOf(established, info)).toBe('200');
  const oldestIdle = await open(server.port);
  await openIdle(server.port, 10);
  expect(await statusOf(await open(server.port, { isTls: true }), info)).toBe('200');
  expect(await statusOf(established, info)).toBe('200');
  expect(oldestIdle.closed).toBe(true);
});
