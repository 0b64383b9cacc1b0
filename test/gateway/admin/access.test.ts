/** Access to the admin API on TCP, and its audit log. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { tokenReader } from '../../../src/daemon/http-access.ts';
import { longOnly } from '../../support/long-only.ts';
import { memoryLog } from '../../support/memory-log.ts';
import { waitFor } from '../../support/wait.ts';
import { ask, serve } from './serve.ts';

const tcp = { host: '127.0.0.1', port: 0, token: 'secret' };
const authorization = 'Bearer secret';

it('warns if the token is sent over the network in clear text', async () => {
  const { log, lines } = memoryLog();
  for (const host of ['127.0.0.1', 'localhost', '::ffff:127.0.0.1'])
    await (await serve({ log, tcp: { ...tcp, host } })).stop();
  expect(lines).toMatchObject([
    { level: 'warn', fields: { host: '::ffff:127.0.0.1' }, message: expect.stringContaining('http.cert') },
  ]);
});

it('logs each change with its client and result, but no secret', async () => {
  const { log, lines } = memoryLog();
  const served = await serve({ log, tcp });
  const url = served.server.url ?? '';
  await ask(served.socketPath, 'POST', '/v1/volumes', { name: 'disk', size: 512 });
  await ask(url, 'DELETE', '/v1/volumes/disk', undefined, { authorization });
  await ask(served.socketPath, 'DELETE', '/v1/volumes/disk');
  await ask(served.socketPath, 'POST', '/v1/invitations');
  await ask(served.socketPath, 'GET', '/v1/volumes');
  await waitFor(() => expect(lines).toHaveLength(4));
  expect(lines.map(({ fields }) => fields)).toMatchObject([
    {
      from: 'admin socket',
      method: 'POST',
      url: '/v1/volumes',
      asked: '{"name":"disk","size":512}',
      status: 201,
      answered: true,
    },
    { from: expect.stringMatching(/^127\.0\.0\.1:\d+$/), method: 'DELETE', url: '/v1/volumes/disk', status: 200 },
    { from: 'admin socket', method: 'DELETE', status: 404 },
    { method: 'POST', url: '/v1/invitations', status: 201 },
  ]);
  expect(JSON.stringify(lines)).not.toMatch(/secret|abc/);
  await served.stop();
});

it('logs backup downloads, and refused tokens', async () => {
  const { log, lines } = memoryLog();
  const served = await serve({ log, tcp });
  onTestFinished(() => served.stop());
  const url = served.server.url ?? '';
  for (let count = 0; count < 3; count++)
    await ask(url, 'GET', '/v1/volumes?token=secret', undefined, { authorization: 'Bearer secre' });
  await ask(url, 'GET', '/v1/cluster/backup', undefined, { authorization });
  await waitFor(() => expect(lines).toHaveLength(4));
  expect(lines).toMatchObject([
    ...[1, 2, 3].map((refusals) => ({ level: 'warn', fields: { from: '127.0.0.1', refusals } })),
    {
      fields: { from: expect.stringMatching(/^127\.0\.0\.1:/), url: '/v1/cluster/backup' },
      message: 'a backup was requested',
    },
  ]);
  expect(JSON.stringify(lines)).not.toContain('secre');
});

it('uses a new token without a restart, and admits no client while the token file is empty or missing', async () => {
  const { log, lines } = memoryLog();
  const directory = mkdtempSync(join(tmpdir(), 'token-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'token');
  const served = await serve({ tcp: { ...tcp, token: tokenReader(file, log) } });
  onTestFinished(() => served.stop());
  const status = async (token: string) =>
    (await ask(served.server.url ?? '', 'GET', '/v1/node', undefined, { authorization: `Bearer ${token}` })).status;
  const statuses = () => Promise.all(['old', 'new', ''].map(status));
  writeFileSync(file, 'old\n');
  expect(await statuses()).toEqual([200, 403, 403]);
  writeFileSync(file, 'new\n');
  expect(await statuses()).toEqual([403, 200, 403]);
  writeFileSync(file, '');
  expect(await statuses()).toEqual([403, 403, 403]);
  rmSync(file);
  expect(await statuses()).toEqual([403, 403, 403]);
  expect(lines).toMatchObject([{ level: 'warn', fields: { tokenFile: file } }]);
});

it.each([
  ['is empty', '\n'],
  ['is not one line', 'one\ntwo\n'],
  ['is not one line of UTF-8', Buffer.from('secret', 'utf16le')],
])('logs that the token file %s', (reason, content) => {
  const { log, lines } = memoryLog();
  const directory = mkdtempSync(join(tmpdir(), 'token-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'token'), content);
  expect(tokenReader(join(directory, 'token'), log)()).toBe('');
  expect(lines).toMatchObject([{ level: 'warn', fields: { error: expect.stringContaining(reason) } }]);
});

longOnly(it)('limits the length of every error, and keeps its start and its end', async () => {
  const served = await serve();
  onTestFinished(() => served.stop());
  const long = 'x'.repeat(500_000);
  vi.spyOn(served.admin, 'createVolume').mockRejectedValue(
    new ArchipelagoError('not-found', `node '${long}' does not exist`, { hint: long }),
  );
  const create = (body: object) => ask(served.socketPath, 'POST', '/v1/volumes', body);
  const refused = await create({ name: 'disk', size: 512 });
  expect(refused.json.error.message).toMatch(/^node 'x+…x+' does not exist$/);
  const unknownKeys = await create(Object.fromEntries(Array.from({ length: 70_000 }, (_, index) => [`k${index}`, 1])));
  const unknownPath = await ask(served.socketPath, 'GET', `/${long.slice(0, 10_000)}`);
  expect([unknownKeys.status, unknownPath.status]).toEqual([400, 404]);
  for (const { json } of [refused, unknownKeys, unknownPath]) {
    expect(Math.max(json.error.message.length, json.error.hint.length)).toBeLessThanOrEqual(2_000);
  }
});

it('names the limit of a body that exceeds it', async () => {
  const served = await serve();
  onTestFinished(() => served.stop());
  const headers = { 'content-type': 'application/json', 'content-length': String(2 ** 20 + 1) };
  const { json } = await ask(served.socketPath, 'POST', '/v1/volumes', '{', headers);
  expect(json.error).toMatchObject({ code: 'invalid-argument', message: expect.stringContaining('1048576 bytes') });
});

it.each([
  ['nested arrays', `${'['.repeat(10_000)}${']'.repeat(10_000)}`],
  ['nested labels', `{"name":"disk","size":512,"labels":${'{"a":'.repeat(10_000)}1${'}'.repeat(10_001)}`],
  [
    'unknown keys',
    JSON.stringify(Object.fromEntries(Array.from({ length: 10_000 }, (_, index) => [`key${index}`, 1]))),
  ],
])('refuses a body of 10,000 %s with a short error', async (_, body) => {
  const { log, lines } = memoryLog();
  const served = await serve({ log });
  onTestFinished(() => served.stop());
  const { status, text } = await ask(served.socketPath, 'POST', '/v1/volumes', body, {
    'content-type': 'application/json',
  });
  expect([status, text.length < 4_000]).toEqual([400, true]);
  await waitFor(() => expect(lines).toMatchObject([{ level: 'info', fields: { status: 400 } }]));
});

it('limits concurrent TCP connections, while the Unix socket keeps responding', async () => {
  const served = await serve({ tcp });
  const port = Number(new URL(served.server.url ?? '').port);
  const sockets: Socket[] = [];
  let refused = 0;
  for (let count = 0; count < 300; count++) {
    const socket = connect(port, '127.0.0.1');
    socket.on('error', () => undefined);
    socket.on('close', () => refused++);
    sockets.push(socket);
  }
  await waitFor(() => expect(refused).toBe(300 - 256));
  expect((await ask(served.socketPath, 'GET', '/healthz')).status).toBe(200);
  for (const socket of sockets) socket.destroy();
  await served.stop();
});
