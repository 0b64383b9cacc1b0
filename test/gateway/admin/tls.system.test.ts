/** The admin API over TLS, with certificates from openssl. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { get } from 'node:https';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { nextTurn } from '../../../src/base/index.ts';
import { requireTools } from '../../support/tools.ts';
import { waitFor } from '../../support/wait.ts';
import { ask, serve } from './serve.ts';

const tcp = { host: '127.0.0.1', port: 0, token: 'secret' };
const authorization = 'Bearer secret';

requireTools(['openssl'])('TLS', () => {
  const directory = mkdtempSync(join(tmpdir(), 'arch-tls-'));
  const [certFile, keyFile, otherKey] = ['cert.pem', 'key.pem', 'other.pem'].map((name) => join(directory, name)) as [
    string,
    string,
    string,
  ];

  const certify = (key: string, cert: string) => {
    const subject = ['-subj', '/CN=localhost', '-addext', 'subjectAltName=IP:127.0.0.1'];
    const made = spawnSync('openssl', [
      'req',
      '-x509',
      '-newkey',
      'rsa:2048',
      '-nodes',
      '-keyout',
      key,
      '-out',
      cert,
      ...subject,
    ]);
    expect(made.status, String(made.stderr)).toBe(0);
  };
  /** Trusts only this certificate. */
  const statusOf = (url: string, ca: Buffer) =>
    new Promise((resolve, reject) => {
      get(`${url}/healthz`, { ca, headers: { authorization }, agent: false }, ({ statusCode }) =>
        resolve(statusCode),
      ).on('error', reject);
    });

  beforeAll(() => {
    certify(keyFile, certFile);
    expect(spawnSync('openssl', ['genrsa', '-out', otherKey, '2048']).status).toBe(0);
  });
  afterAll(() => rmSync(directory, { recursive: true }));

  it("uses the node's certificate", async () => {
    const served = await serve({ tcp: { ...tcp, tls: { certFile, keyFile } } });
    const url = served.server.url ?? '';
    expect(url).toMatch(/^https:/);
    expect(await statusOf(url, readFileSync(certFile))).toBe(200);
    await expect(ask(url, 'GET', '/healthz', undefined, { authorization }), 'in the clear').rejects.toThrow();
    await served.stop();
  });

  it.each(['TLS', 'the Unix socket'])('drops a change whose client has left before it is read from %s', async (way) => {
    const served = await serve({ tcp: { ...tcp, tls: { certFile, keyFile } } });
    const port = Number(new URL(served.server.url!).port);
    const socket =
      way === 'TLS' ? connectTls(port, tcp.host, { ca: readFileSync(certFile) }) : connect(served.socketPath);
    const rest = `HTTP/1.1\r\nHost: node\r\nAuthorization: ${authorization}\r\n\r\n`;
    socket.write(`GET /healthz ${rest}`);
    await once(socket, 'data');
    await nextTurn();
    // The server shares this event loop, so it is stalled during both calls.
    socket.write(`DELETE /v1/volumes/disk ${rest}`);
    socket.destroy();
    await waitFor(() => expect(served.audit.recent(1).entries).toHaveLength(1));
    await served.stop();
    expect(served.admin.calls).toEqual([]);
  });

  it('loads a new certificate once its key is present too', async () => {
    const served = await serve({ tcp: { ...tcp, tls: { certFile, keyFile } } });
    const url = served.server.url ?? '';
    const former = readFileSync(certFile);
    const [newCert, newKey] = [`${certFile}.new`, `${keyFile}.new`];
    certify(newKey, newCert);
    renameSync(newCert, certFile);
    expect(await statusOf(url, former)).toBe(200);
    renameSync(newKey, keyFile);
    expect(await statusOf(url, readFileSync(certFile))).toBe(200);
    await expect(statusOf(url, former)).rejects.toThrow();
    await served.stop();
  });

  it.each([
    ['a key of another certificate', () => ({ certFile, keyFile: otherKey })],
    ['a file that is not there', () => ({ certFile, keyFile: join(directory, 'none') })],
  ])('is refused with %s', async (_, tls) => {
    await expect(serve({ tcp: { ...tcp, tls: tls() } })).rejects.toMatchObject({
      code: 'invalid-argument',
      message: expect.stringContaining('http.key'),
    });
  });
});
