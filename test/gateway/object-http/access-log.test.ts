/** The content of the access log, and its behaviour when the file is slow or cannot be written. */
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { AccessLog } from '../../../src/gateway/object-http/access-log.ts';
import { RequestMonitor, type RequestRecord } from '../../../src/gateway/object-http/monitor.ts';
import { TestClock } from '../../objects/support.ts';
import { monitoredServer } from './monitored-server.ts';

const RECORD: RequestRecord = {
  ...{ operation: 'info', method: 'GET', url: '/info', address: '127.0.0.1', requestId: null, user: null },
  ...{ status: 200, aborted: false, receivedBytes: 0, sentBytes: 0 },
};

function openLog(name = 'access.log') {
  const directory = mkdtempSync(join(tmpdir(), 'access-log-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [file, clock, warn] = [join(directory, name), new TestClock(), vi.fn()];
  const accessLog = new AccessLog(file, clock, { ...silentLog, warn });
  /** Runs the flush timer until the assertion holds. */
  const flushUntil = <Result>(assertion: () => Result) =>
    vi.waitFor(
      () => {
        clock.advance(100);
        return assertion();
      },
      { interval: 1, timeout: 10_000 },
    );
  const entries = (count: number) =>
    flushUntil(() => {
      const lines = readFileSync(file, 'utf8').split('\n').filter(Boolean);
      expect(lines).toHaveLength(count);
      return lines.map((line) => JSON.parse(line));
    });
  return {
    directory,
    file,
    clock,
    warn,
    accessLog,
    monitor: new RequestMonitor(clock, accessLog),
    flushUntil,
    entries,
  };
}

it('has one line for each request, including denied and aborted ones', async () => {
  const { monitor, clock, entries } = openLog();
  const { request, open, withLength, idle } = await monitoredServer(monitor);
  const response = await request('PUT /v1/AUTH_demo/box/x', withLength(5), 'hello');
  await request('GET /v1/AUTH_other/box');
  const socket = open('PUT /v1/AUTH_demo/box/y', withLength(10), 'abc');
  await expect.poll(() => monitor.statistics()[0]?.receivedBytes, { interval: 1, timeout: 10_000 }).toBe(8);
  clock.advance(50);
  socket.destroy();
  await idle();
  const [stored, denied, aborted] = await entries(3);
  expect(stored).toEqual({
    time: '2026-01-31T00:00:00.000Z',
    requestId: /X-Trans-Id: (\w+)/.exec(response)?.[1],
    client: '127.0.0.1',
    user: 'demo:anna',
    method: 'PUT',
    path: '/v1/AUTH_demo/box/x',
    operation: 'put_object',
    status: 201,
    aborted: false,
    receivedBytes: 5,
    sentBytes: 0,
    durationMs: 0,
  });
  expect(denied).toMatchObject({ user: 'demo:anna', status: 403, aborted: false });
  expect(aborted).toMatchObject({ user: 'demo:anna', status: null, aborted: true, receivedBytes: 3, durationMs: 50 });
});

it('never has a token, a key, a signature or an unauthenticated user name', async () => {
  const { monitor, file, entries } = openLog();
  const { request, token } = await monitoredServer(monitor);
  await request('GET /auth/v1.0', ['X-Auth-User: demo:anna', 'X-Auth-Key: key']);
  await request('GET /auth/v1.0', ['X-Auth-User: demo:SECRET', 'X-Auth-Key: SECRET']);
  await request('GET /v1/AUTH_demo/box');
  await request('GET /v1/AUTH_demo/box/x?temp_url_sig=SECRET&temp_url_expires=1', []);
  await request('GET /v1/AUTH_demo/box/x%3Ftemp_url_sig%3DSECRET', []);
  await request('GET http://anna:SECRET@objects/info?token=SECRET', []);
  expect((await entries(6)).map(({ user }) => user)).toEqual(['demo:anna', null, 'demo:anna', null, null, null]);
  expect(readFileSync(file, 'utf8')).not.toContain('SECRET');
  expect(readFileSync(file, 'utf8')).not.toContain(token);
});

it('keeps a hostile name as bounded, printable text in one line', async () => {
  const { accessLog, file, entries } = openLog();
  const url = '/v1/"}\n{"user":"root"}\x1b[2J\x9b\u202e';
  accessLog.write({ ...RECORD, url }, 0);
  accessLog.write({ ...RECORD, url: '/'.repeat(30_000), address: 'x'.repeat(30_000) }, 0);
  expect((await entries(2))[0]).toMatchObject({ path: url, user: null });
  expect(readFileSync(file, 'utf8')).toMatch(/^[ -~]+\n[ -~…]{1,5000}\n$/);
});

it('drops and counts lines while the file cannot be written, warns once, and recovers', async () => {
  const { accessLog, directory, warn, flushUntil, entries } = openLog('missing/access.log');
  for (const dropped of [1, 2]) {
    accessLog.write(RECORD, 0);
    await flushUntil(() => expect(accessLog.droppedLines).toBe(dropped));
  }
  expect(warn).toHaveBeenCalledOnce();
  mkdirSync(join(directory, 'missing'));
  accessLog.write(RECORD, 0);
  await entries(1);
});

it('bounds the lines that wait for a write', async () => {
  const { accessLog, entries } = openLog();
  for (let line = 0; line < 1100; line++) accessLog.write({ ...RECORD, url: '/'.repeat(4000) }, 0);
  expect(accessLog.droppedLines).toBeGreaterThan(0);
  await entries(1100 - accessLog.droppedLines);
});

it('starts a new file after the old one was renamed', async () => {
  const { accessLog, file, entries } = openLog();
  accessLog.write(RECORD, 0);
  await entries(1);
  renameSync(file, `${file}.1`);
  accessLog.write({ ...RECORD, url: '/later' }, 0);
  expect(await entries(1)).toMatchObject([{ path: '/later' }]);
});

it('does not split the lines of two processes that write large batches to one file', async () => {
  const { file, clock, accessLog, entries } = openLog();
  const logs = [accessLog, new AccessLog(file, clock, silentLog)];
  for (const log of logs)
    for (let count = 0; count < 400; count++) log.write({ ...RECORD, url: `/${'a'.repeat(4000)}` }, 1);
  await entries(800);
});
