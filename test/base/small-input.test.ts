import { randomBytes } from 'node:crypto';
import { truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { remoteEndpoint } from '../../src/api/client/remote.ts';
import { readSmallFile, readSmallInput, silentLog } from '../../src/base/index.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { loadConfig } from '../../src/daemon/config.ts';
import { checkTokenFile } from '../../src/daemon/http-access.ts';
import { readClientSecret } from '../../src/gateway/files/oidc/client-authentication.ts';
import { readConfigFile } from '../../src/setup/doctor/config-files.ts';
import { checkCertificate } from '../../src/sockets/certificates.ts';
import { loadCaBundle } from '../../src/sockets/outgoing.ts';
import { temporaryDirectory } from '../backup/support.ts';

const READERS = {
  readSmallFile: async (path: string, maxBytes: number) => readSmallFile(path, { what: 'the key', maxBytes }),
  readSmallInput: (path: string, maxBytes: number) => readSmallInput(path, { what: 'the key', maxBytes }),
};

it.each(Object.entries(READERS))('%s reads up to its limit, and refuses more', async (_, read) => {
  const [path, content] = [join(temporaryDirectory(), 'key'), randomBytes(200_001)];
  writeFileSync(path, content);
  expect((await read(path, content.length)).equals(content)).toBe(true);
  for (const source of [path, '/dev/zero'])
    await expect(read(source, 200_000)).rejects.toMatchObject({
      code: 'invalid-argument',
      message: 'the key is larger than 200000 bytes',
    });
  expect(await read('/dev/null', 1)).toHaveLength(0);
  await expect(read(`${path}.absent`, 1)).rejects.toMatchObject({ code: 'ENOENT' });
});

const connect = (env: Record<string, string>) =>
  remoteEndpoint({ ARCHIPELAGO_URL: 'https://127.0.0.1:9', ...env }, systemClock, () => undefined);

it.each<[string, (path: string) => unknown]>([
  ['node.toml', loadConfig],
  [
    'http.tokenFile',
    (tokenFile) => checkTokenFile({ listen: { host: '::1', port: 0, tls: null }, tokenFile }, silentLog),
  ],
  ['ARCHIPELAGO_TOKEN_FILE', (path) => connect({ ARCHIPELAGO_TOKEN_FILE: path })],
  ['ARCHIPELAGO_CA_FILE', (path) => connect({ ARCHIPELAGO_TOKEN: 'token', ARCHIPELAGO_CA_FILE: path })],
  ['a certificate', (path) => checkCertificate('http', { certFile: path, keyFile: path })],
  ['a CA bundle', (path) => loadCaBundle(path, 'the setting')],
  ['a client secret', (clientSecretFile) => readClientSecret({ clientSecretFile } as never)],
  ["another program's configuration", readConfigFile],
])('a disk image in place of %s is refused', async (_, read) => {
  const path = join(temporaryDirectory(), 'disk.raw');
  writeFileSync(path, '');
  truncateSync(path, 40 * 2 ** 20);
  await expect(async () => read(path)).rejects.toThrow(/is larger than \d+ MiB/);
});
