/** The content of the access log, and its behaviour when the file is slow or cannot be written. */
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as sdk from '@aws-sdk/client-s3';
import { expect, it, onTestFinished, vi } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { AccessLog } from '../../../src/gateway/object-http/access-log.ts';
import { DeletedNames } from '../../../src/gateway/object-http/logged-names.ts';
import { RequestMonitor, RequestRecord } from '../../../src/gateway/object-http/monitor.ts';
import { TestClock } from '../../objects/support.ts';
import { failure, s3World } from '../s3/world.ts';
import { monitoredServer } from './monitored-server.ts';

const RECORD = new RequestRecord('info', 'GET', '/info', '127.0.0.1');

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
    requestId: /X-Trans-Id: (tx[\da-f]{21}-[\da-f]{10})/.exec(response)?.[1],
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

it('names both ends of a Swift copy, and what a bulk delete or the deletion of a folder has deleted', async () => {
  const { monitor, entries } = openLog();
  const { request, withLength } = await monitoredServer(monitor);
  await request('PUT /v1/AUTH_demo/box/a%20b', withLength(1), 'x');
  await request('PUT /v1/AUTH_demo/box/dir/c', [...withLength(0), 'X-Copy-From: box/a%20b']);
  await request('COPY /v1/AUTH_demo/box/dir/c', [...withLength(0), 'Destination: box/dir/d']);
  const list = 'box/missing\nbox/a%20b\nbox';
  await request('POST /v1/AUTH_demo?bulk-delete', withLength(list.length), list);
  await request('DELETE /v1/AUTH_demo/box/dir?delimiter=/');
  expect((await entries(5)).slice(1)).toMatchObject([
    { copySource: '/demo/box/a%20b', copyTarget: '/demo/box/dir/c' },
    { copySource: '/demo/box/dir/c', copyTarget: '/demo/box/dir/d' },
    { deleted: ['/demo/box/a%20b'], deletedCount: 1 },
    { deleted: ['/demo/box/dir/c', '/demo/box/dir/d'], deletedCount: 2 },
  ]);
});

it('names the sources of S3 copies, even a denied one, and the keys of a quiet DeleteObjects', async () => {
  const { monitor, entries } = openLog();
  const { anna, bob, viaSwift } = await s3World(undefined, {}, monitor);
  await viaSwift({ method: 'PUT', path: 'demo/bucket/a', body: 'x' });
  await bob.send(new sdk.CreateBucketCommand({ Bucket: 'private' }));
  const target = { Bucket: 'bucket', Key: 'b?' };
  await anna.send(new sdk.CopyObjectCommand({ ...target, CopySource: 'bucket/a?versionId=null' }));
  await failure(anna.send(new sdk.CopyObjectCommand({ ...target, CopySource: 'private/a' })));
  const { UploadId } = await anna.send(new sdk.CreateMultipartUploadCommand(target));
  await anna.send(new sdk.UploadPartCopyCommand({ ...target, UploadId, PartNumber: 1, CopySource: 'bucket/a' }));
  const Objects = [{ Key: 'a', ETag: 'other' }, { Key: 'b?' }];
  await anna.send(new sdk.DeleteObjectsCommand({ Bucket: 'bucket', Delete: { Objects, Quiet: true } }));
  expect((await entries(6)).slice(1)).toMatchObject([
    { copySource: '/demo/bucket/a?versionId=null', copyTarget: '/demo/bucket/b%3F' },
    { copySource: '/other/private/a', status: 403 },
    {},
    { copySource: '/demo/bucket/a' },
    { deleted: ['/demo/bucket/b%3F'] },
  ]);
});

it('only counts the deleted names beyond its limit', () => {
  const deleted = new DeletedNames();
  for (let count = 0; count < 3000; count++) deleted.add({ account: 'a', container: 'b', name: 'c'.repeat(1019) });
  expect([deleted.count, deleted.names.length]).toEqual([3000, 2048]);
});

it('drops long lists of deleted names before it drops any line', async () => {
  const { accessLog, entries } = openLog();
  const deleted = new DeletedNames();
  for (let count = 0; count < 3000; count++) deleted.add({ account: 'a', container: 'b', name: 'c'.repeat(1019) });
  for (let count = 0; count < 3; count++) accessLog.write({ ...RECORD, deleted }, 0);
  accessLog.write(RECORD, 0);
  expect((await entries(4)).map((entry) => entry.deleted?.length)).toEqual([2048, 2048, 0, undefined]);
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
