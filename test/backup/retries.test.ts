/** How long requests to a target are repeated, on a clock that skips the pauses. */
import { mkdirSync, promises, renameSync, rmdirSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { DirectoryTarget } from '../../src/backup/target/directory-target.ts';
import { Retrier, type RetryOptions, TransientError } from '../../src/backup/target/retries.ts';
import { skippingClock } from './s3-server.ts';
import { temporaryDirectory } from './support.ts';

const DATA = Buffer.from('data');
const failing = (kind: TransientError['kind']) => () => Promise.reject(new TransientError(kind, 'down'));
const codeOf = (work: Promise<unknown>) =>
  work.then(
    () => 'ok',
    ({ code }) => code,
  );

function setUp(options: Partial<RetryOptions> = {}) {
  const clock = skippingClock();
  return { retrier: new Retrier({ clock, ...options }), seconds: () => Math.round(clock.nowMs() / 1000) };
}

it.each([
  { kind: 'unreachable', limit: 5 },
  { kind: 'unreachable', limit: 600, isUnattended: true },
  { kind: 'unreachable', limit: 600, hasResponded: true },
  { kind: 'untrusted', limit: 0, isUnattended: true },
  { kind: 'untrusted', limit: 600, hasResponded: true },
  { kind: 'busy', limit: 600 },
  { kind: 'fault', limit: 10, retryMs: 10_000 },
] as const)('gives up in time: %j', async ({ kind, limit, ...options }) => {
  const { retrier, seconds } = setUp(options as Partial<RetryOptions>);
  if ('hasResponded' in options) await retrier.run(async () => undefined);
  expect([await codeOf(retrier.run(failing(kind))), seconds()]).toEqual(['unavailable', limit]);
});

it('reports an outage until the last request has succeeded', async () => {
  const reports: unknown[] = [];
  const { retrier, seconds } = setUp({ onWaiting: (problem) => void reports.push(problem) });
  await Promise.all([30, 60].map((end) => retrier.run(async () => seconds() > end || failing('busy')())));
  expect([reports[0], reports.indexOf(null)]).toEqual(['down', reports.length - 1]);
});

it('does not wait again for a heartbeat or the cleanup', async () => {
  let heartbeat: Promise<unknown> | undefined;
  const { retrier, seconds } = setUp({
    onWaiting() {
      if (seconds() > 500) heartbeat ??= codeOf(retrier.run(failing('busy')));
    },
  });
  await codeOf(retrier.run(failing('busy')));
  const stalling = () => new Promise(() => undefined);
  expect([await heartbeat, await codeOf(retrier.run(stalling))]).toEqual(['unavailable', 'unavailable']);
  expect(seconds()).toBeLessThan(620);
});

it('ends a pause on an abort, and gives the cleanup one attempt', async () => {
  const controller = new AbortController();
  const { retrier } = setUp({ signal: controller.signal, onWaiting: () => controller.abort(new Error('stopped')) });
  await expect(retrier.run(failing('busy'))).rejects.toThrow('stopped');
  expect(await codeOf(retrier.run(async () => undefined))).toBe('ok');
});

it.each([
  ['fault', 'chunks/b', 'io-error', 1],
  ['fault', 'chunks/', 'unavailable', 10],
  ['busy', 'chunks/b', 'io-error', 10],
  ['busy', 'chunks/', 'unavailable', 10],
] as const)('takes a lasting %s of %s* for %s', async (kind, prefix, code, minutes) => {
  const { retrier, seconds } = setUp();
  for (const key of ['chunks/a', 'manifests/a']) await retrier.read(key, 9, async () => DATA);
  const reading = retrier.read('chunks/b', 9, async (key) => (key.startsWith(prefix) ? failing(kind)() : DATA));
  expect([await codeOf(reading), Math.ceil(seconds() / 60)]).toEqual([code, minutes]);
});

it('waits for a directory whose file system fails, and is then mounted again', async () => {
  const path = join(temporaryDirectory(), 'mount');
  const mount = () => {
    rmdirSync(path);
    renameSync(`${path}.away`, path);
  };
  const target = new DirectoryTarget(path, setUp({ onWaiting: (problem) => problem && mount() }).retrier);
  await target.prepare([]);
  await target.write('file', DATA);
  const open = vi.spyOn(promises, 'open');
  syncBuiltinESMExports();
  onTestFinished(() => {
    open.mockRestore();
    syncBuiltinESMExports();
  });
  const errorOf = (code: string) => Object.assign(new Error(code), { code });
  open.mockImplementationOnce(async () => {
    renameSync(path, `${path}.away`);
    mkdirSync(path);
    throw errorOf('ESTALE');
  });
  expect(await target.read('file', 9)).toEqual(DATA);
  open.mockRejectedValueOnce(errorOf('EIO'));
  await target.write('file', DATA);
  open.mockRejectedValueOnce(errorOf('EIO'));
  expect(await codeOf(target.sync(''))).toBe('io-error');
});
