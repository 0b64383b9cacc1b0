/** Redaction by itself and on every route. `test/e2e/admin/roles.long.test.ts` has a real cluster. */
import { expect, it, onTestFinished, vi } from 'vitest';
import type { MessageSource } from '../../../src/api/events.ts';
import { startJob } from '../../../src/api/jobs/job.ts';
import { ArchipelagoError, abbreviate } from '../../../src/base/index.ts';
import { createRedact } from '../../../src/gateway/admin/redaction.ts';
import { ROUTES } from '../../../src/gateway/admin/routes.ts';
import { ask, listAccounts, serve } from './serve.ts';

const NAME = `a MARK/b "c" 'd'\n/srv/e: MARK`;
const redact = createRedact(listAccounts);

// Only `demo` and `media` have users. `dev` and `media` are also directories of the host.
it.each([
  ['image', '/demo/'],
  ['name', '/dev/'],
  ['futureField', '/dev/'],
  ['bucket', ''],
  ['message', 'Volume vm was cloned from object /dev/'],
  ['message', 'it was created from object:/dev/'],
  ['message', 'the lifecycle configuration of container closed/'],
  ['message', "I/O failed for '/dev/"],
  ['message', 'there is no /v1/'],
  ['message', "2 versions in container '"],
  ['target', '/dev/'],
  ['file', '/dev/'],
  ['message', 'a public link to demo/'],
  ['hint', 'upload /media/'],
])('cuts the field %s after %j', (field, start) => {
  const value = [Object.freeze({ count: 1, [field]: start + NAME })];
  expect(redact(value)).toEqual([{ count: 1, [field]: `${start}[redacted]` }]);
});

it('cuts an abbreviated message that has lost the start of its path', () => {
  const message = abbreviate(`${'x'.repeat(100)} /demo/${'MARK'.repeat(50)}`, 200);
  expect(redact({ message })).toEqual({ message: `${'x'.repeat(99)}…[redacted]` });
});

it('keeps what the integrations and operators need', () => {
  const value = {
    uri: 'nbd+unix:///disk?socket=/media/n1/nbd.sock',
    labels: { 'archipelago/mounted': '/var/lib/kubelet', bucket: 'a' },
    addresses: ['/ip4/127.0.0.1/tcp/7001'],
    certificates: [{ file: '/srv/n1/cert.pem', expiresAt: null }],
    location: '/media/store',
    schedules: [{ target: 's3://backups/daily' }, { target: '/srv/backups', cron: '*/5 * * * *' }],
    error: { message: "I/O of n1/7 at 1 MiB/s: 'archipelago/doubtful'" },
  };
  expect(redact(value)).toBe(value);
});

it("withholds the cause of an admin's job only", () => {
  const error = { code: 'conflict', message: 'MARK is missing', hint: 'MARK' };
  expect(redact(['admin', 'operator'].map((role) => ({ role, error }))).map((job) => job.error)).toEqual([
    { code: 'conflict', message: "the cause needs the role 'operator'", hint: null },
    error,
  ]);
});

it('filters the result and the error of every route of a reader, and refuses a path as a filter', async () => {
  const path = `/demo/${NAME}`;
  let produce = (): unknown => ({ path });
  const byKind = {
    request: () => produce(),
    job: () => startJob('test', path, async () => produce()),
    stream: () => ({ value: produce(), job: startJob('test', null, async () => undefined) }),
    events(): MessageSource {
      const data = produce();
      return (send) => send([{ data }]);
    },
  };
  const handlers = Object.fromEntries(ROUTES.map(({ id, kind }) => [id, byKind[kind]])) as never;
  const served = await serve({ handlers, tcp: { host: '127.0.0.1', port: 0 } });
  onTestFinished(() => served.stop());
  onTestFinished(() => void vi.restoreAllMocks());
  const tokens = {
    reader: await served.createToken('reader', 'reader'),
    operator: await served.createToken('operator', 'operator'),
  };
  const call = (role: keyof typeof tokens, method: string, url: string, prefer = '') =>
    ask(served.server.url!, method, url, undefined, { authorization: `Bearer ${tokens[role]}`, prefer });
  const expectRedacted = async (...request: Parameters<typeof call>) => {
    const { text } = await call(...request);
    expect([text.includes('/demo/[redacted]'), text.includes('MARK')], request.join(' ')).toEqual([true, false]);
  };

  const filtered = `/v1/volume-count?image=${encodeURIComponent(path)}`;
  expect((await call('reader', 'GET', filtered)).status).toBe(403);
  expect((await call('operator', 'GET', filtered)).json).toEqual({ path });
  await expectRedacted('reader', 'GET', '/v1/usage', 'respond-async');
  const long = new Array(1001).fill({ path });
  for (const result of [long, { path, result: long }]) {
    produce = () => result;
    await expectRedacted('reader', 'GET', '/v1/volumes');
  }
  const fail = () => {
    throw new ArchipelagoError('corrupt', `${path} is damaged`, { hint: `upload ${path}` });
  };
  for (const route of ROUTES.filter(({ role }) => role === 'reader')) {
    for (const schema of Object.values(route.inputSchemas()))
      vi.spyOn(schema, 'safeParse').mockReturnValue({ success: true, data: {} } as never);
    for (produce of [() => ({ path }), fail]) await expectRedacted('reader', route.method, route.path);
  }
});
