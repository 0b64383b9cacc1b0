/** The ways in which certificate files are replaced, and fail to be. */
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, type TLSSocket } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { type TlsFiles, tlsServer } from '../../src/sockets/certificates.ts';
import { listenAt } from '../../src/sockets/listeners.ts';
import { longOnly } from '../support/long-only.ts';
import { memoryLog } from '../support/memory-log.ts';
import { waitFor } from '../support/wait.ts';
import { selfSignedCertificate } from './certificate.ts';

const [OLD, NEW] = [selfSignedCertificate(), selfSignedCertificate()];
const EC_KEY = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'pkcs8', format: 'pem' });

/** The files are laid out as in a Kubernetes secret: links through `data`, which is a link to a directory. */
async function start() {
  const directory = mkdtempSync(join(tmpdir(), 'certificates-'));
  for (const [name, pair] of Object.entries({ old: OLD, new: NEW })) {
    mkdirSync(join(directory, name));
    for (const [file, content] of Object.entries(pair)) writeFileSync(join(directory, name, file), content);
  }
  const link = (target: string, name: string) => {
    symlinkSync(target, join(directory, 'link'));
    renameSync(join(directory, 'link'), join(directory, name));
  };
  link('old', 'data');
  for (const name of ['cert', 'key']) link(`data/${name}`, name);
  const files = { certFile: join(directory, 'cert'), keyFile: join(directory, 'key') };
  const { log, lines } = memoryLog();
  const limits = { headersTimeout: 60_000, connectionsCheckingInterval: 60_000 };
  const { server, reload } = tlsServer('http', files, limits, (_, response) => response.end(), log);
  const port = await listenAt(server, { host: '127.0.0.1', port: 0 }, 'http.listen');
  onTestFinished(() => {
    server.close();
    rmSync(directory, { recursive: true });
  });
  const open = async (): Promise<TLSSocket> => {
    const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false });
    onTestFinished(() => void socket.destroy());
    await once(socket, 'secureConnect');
    return socket;
  };
  const presented = async () => String((await open()).getPeerX509Certificate());
  return { directory, files, link, lines, reload, open, presented };
}

type Started = Awaited<ReturnType<typeof start>>;

it.each<[string, (started: Started) => void]>([
  ['the link to their directory is swapped, as by Kubernetes', ({ link }) => link('new', 'data')],
  [
    'their links are swapped, as by certbot',
    ({ link }) => {
      for (const name of ['cert', 'key']) link(`new/${name}`, name);
    },
  ],
  [
    'they are replaced by renames',
    ({ directory }) => {
      for (const name of ['cert', 'key']) renameSync(join(directory, 'new', name), join(directory, name));
    },
  ],
])('uses new files for the next handshake, and keeps open connections, when %s', async (_, replace) => {
  const started = await start();
  const earlier = await started.open();
  replace(started);
  expect(await started.presented()).toBe(NEW.cert);
  earlier.write('GET / HTTP/1.1\r\nHost: node\r\n\r\n');
  expect(String(await once(earlier, 'data'))).toContain(' 200 ');
  expect(started.lines).toMatchObject([
    { level: 'info', message: 'reloaded the TLS certificate', fields: { listener: 'http' } },
  ]);
});

it('detects files that were overwritten with the same size and modification time', async () => {
  const { files, presented } = await start();
  for (const { cert, key } of [OLD, NEW]) {
    writeFileSync(files.certFile, cert);
    writeFileSync(files.keyFile, key);
    for (const file of Object.values(files)) utimesSync(file, 1, 1);
    expect(await presented()).toBe(cert);
  }
});

it.each<[string, (files: TlsFiles) => void, string]>([
  ['a certificate that comes before its key', ({ certFile }) => writeFileSync(certFile, NEW.cert), 'does not match'],
  ['a key of another algorithm', ({ keyFile }) => writeFileSync(keyFile, EC_KEY), 'does not match'],
  ['an empty certificate', ({ certFile }) => writeFileSync(certFile, ''), 'contains no certificate'],
  [
    'a truncated key',
    ({ keyFile }) => writeFileSync(keyFile, OLD.key.slice(0, 60)),
    'contains no unencrypted private key',
  ],
  ['a truncated chain', ({ certFile }) => writeFileSync(certFile, OLD.cert + NEW.cert.slice(0, 100)), 'PEM'],
  ['a missing key', ({ keyFile }) => rmSync(keyFile), 'ENOENT'],
])('keeps the previous pair, and logs the reason once, for %s', async (_, damage, reason) => {
  const { files, lines, link, presented } = await start();
  damage(files);
  expect([await presented(), await presented()]).toEqual([OLD.cert, OLD.cert]);
  expect(lines).toMatchObject([{ level: 'warn', fields: { ...files, error: expect.stringContaining(reason) } }]);
  for (const name of ['cert', 'key']) link(`new/${name}`, name);
  expect(await presented()).toBe(NEW.cert);
});

longOnly(it)('logs a damaged file without a connection', async () => {
  const { files, lines } = await start();
  // Written repeatedly, because the first poll may come after the first write.
  await waitFor(() => {
    writeFileSync(files.keyFile, 'damaged');
    expect(lines[0]).toMatchObject({ level: 'warn' });
  });
});

it('logs the result of each requested reload', async () => {
  const { files, lines, reload } = await start();
  reload();
  rmSync(files.keyFile);
  reload();
  reload();
  expect(lines.map(({ level }) => level)).toEqual(['info', 'warn', 'warn']);
});
