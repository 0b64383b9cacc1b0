/** The expiry of what a TLS server has loaded. */
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { silentLog } from '../../src/base/index.ts';
import { certificatesInUse, followCertificates } from '../../src/sockets/certificates.ts';
import { createCertificate, revocationList } from './certificate.ts';

it('reports the loaded certificates, authorities and revocation list, and files that cannot be loaded', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'certificates-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = (name: string) => join(directory, name);
  const files = { certFile: path('cert'), keyFile: path('key'), clientCaFile: path('ca'), crlFile: path('crl') };
  const until = (year: number) => createCertificate(['test'], { validTo: `${year - 2000}0101000000Z` });
  const server = createServer();
  const reload = followCertificates(server, { table: 'nbd', files, log: silentLog }, () => undefined);
  await once(server.listen(path('socket')), 'listening');
  const install = (year: number) => {
    const { cert, key } = until(year);
    writeFileSync(files.certFile, cert + until(2033).cert);
    writeFileSync(files.keyFile, key);
  };
  const inUse = (year = 2020) => certificatesInUse(Date.UTC(year));
  const expiry = (kind: string, file: string, expiresAt: string) => ({ listener: 'nbd', kind, file, expiresAt });
  const error = expect.stringContaining('ENOENT');

  reload();
  expect(inUse()).toMatchObject([{ expiresAt: null, error }]);
  install(2031);
  writeFileSync(files.clientCaFile, until(2040).cert + until(2035).cert);
  writeFileSync(files.crlFile, revocationList(until(2040), 1));
  expect(inUse()).toEqual([
    expiry('certificate', files.certFile, '2031-01-01T00:00:00.000Z'),
    expiry('ca', files.certFile, '2033-01-01T00:00:00.000Z'),
    expiry('ca', files.clientCaFile, '2035-01-01T00:00:00.000Z'),
    expiry('crl', files.crlFile, '2049-12-31T23:59:59.000Z'),
  ]);
  expect(inUse(1999)[0]?.error).toContain('not valid before 2000');

  install(2032);
  rmSync(files.keyFile);
  reload();
  expect(inUse()[0]).toMatchObject({ expiresAt: '2031-01-01T00:00:00.000Z', error });
  install(2032);
  expect(inUse()[0]).toEqual(expiry('certificate', files.certFile, '2032-01-01T00:00:00.000Z'));
  await once(server.close(), 'close');
  expect(inUse()).toEqual([]);
});
