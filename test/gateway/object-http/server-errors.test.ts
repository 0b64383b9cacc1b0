/** Responses and log entries when the store has lost or damaged data. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { ArchipelagoError, ERROR_CODES, silentLog } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { startObjectServer } from '../../../src/gateway/object-http/server.ts';
import { type Request, send } from '../swift/client.ts';
import { Users } from '../swift/users.ts';
import { newWorld } from '../swift/world.ts';

const OBJECT = 'demo/box/report';
const HOST_PATH = '/srv/archipelago/store/pages/0001';
const MIB = 1 << 20;

async function withObject(body: string | Uint8Array = 'content') {
  const users = new Users(systemClock);
  const token = await users.add('demo:anna', 'owner');
  const world = newWorld(systemClock, { authentication: users.authentication });
  const request = (each: Request) => send(world.swift, each, token);
  await request({ method: 'PUT', path: 'demo/box' });
  expect((await request({ method: 'PUT', path: OBJECT, body })).status).toBe(201);
  const failIndex = (error: Error) => {
    for (const method of ['get', 'scanValues', 'change'] as const)
      vi.spyOn(world.table, method).mockRejectedValue(error);
  };
  const removeBlock = async (offset: number) => {
    const { object } = await world.objects.look({ account: 'demo', container: 'box', name: 'report' });
    await world.blockStore.remove('object', [object!.pieces![offset]!.block!]);
  };
  return { world, token, request, failIndex, removeBlock };
}

const REQUESTS: Request[] = [
  ...['demo', 'demo/box', OBJECT].flatMap((path) => ['GET', 'HEAD', 'POST'].map((method) => ({ method, path }))),
  ...['demo/box', OBJECT].flatMap((path) => ['PUT', 'DELETE'].map((method) => ({ method, path, body: '' }))),
  { method: 'COPY', path: OBJECT, headers: { destination: 'box/copy' } },
  { method: 'POST', path: 'demo?bulk-delete', body: 'box/report' },
];

describe('a failure of the object index', () => {
  const statuses: Record<string, number> = { unavailable: 503, timeout: 503, 'no-space': 507 };
  const errors = ERROR_CODES.filter((code) => code !== 'invalid-argument').map(
    (code) => new ArchipelagoError(code, `cannot read ${HOST_PATH}`),
  );

  it.each([...errors, Object.assign(new Error(`open '${HOST_PATH}'`), { code: 'ENOENT' })])(
    'with the code $code is a server error that names no path',
    async (error) => {
      const { request, failIndex } = await withObject();
      failIndex(error);
      for (const each of REQUESTS) {
        const { status, headers, body } = await request(each);
        expect(status, `${each.method} ${each.path}`).toBe(statuses[error.code] ?? 500);
        expect(`${JSON.stringify(headers)}${body}`).not.toContain(HOST_PATH);
      }
    },
  );

  it('is logged with its cause and transaction id, and without the query', async () => {
    const { world, token, failIndex } = await withObject();
    const warn = vi.fn();
    const server = await startObjectServer({
      host: '127.0.0.1',
      port: 0,
      tls: null,
      handler: world.swift,
      log: { ...silentLog, warn },
    });
    onTestFinished(() => server.close());
    failIndex(new ArchipelagoError('not-found', HOST_PATH));
    const response = await fetch(`http://127.0.0.1:${server.port}/v1/AUTH_${OBJECT}?temp_url_sig=secret`, {
      headers: token,
    });
    expect([response.status, await response.text()]).toEqual([
      500,
      'Stored data is missing or damaged. The log of the node has the cause.\n',
    ]);
    const transaction = response.headers.get('x-trans-id');
    expect(warn.mock.calls).toEqual([
      [
        { method: 'GET', path: `/v1/AUTH_${OBJECT}`, transaction, code: 'not-found', error: HOST_PATH },
        'a request failed',
      ],
    ]);
  });
});

describe('a missing block', () => {
  it.each<Request>([
    { method: 'GET', path: OBJECT },
    { method: 'GET', path: OBJECT, headers: { range: 'bytes=1-2' } },
    { method: 'GET', path: OBJECT, headers: { range: 'bytes=0-1,4-5' } },
    { method: 'COPY', path: OBJECT, headers: { range: 'bytes=1-2', destination: 'box/copy' } },
  ])('gives 500 for $method with $headers', async (each) => {
    const { request, removeBlock } = await withObject();
    await removeBlock(0);
    expect((await request(each)).status).toBe(500);
  });

  it('fails only the reads that need it', async () => {
    const { request, removeBlock } = await withObject(Buffer.alloc(4 * MIB + 1, 'x'));
    await removeBlock(1);
    expect((await request({ method: 'HEAD', path: OBJECT })).status).toBe(200);
    expect(String((await request({ method: 'GET', path: OBJECT, headers: { range: 'bytes=0-2' } })).body)).toBe('xxx');
    expect((await request({ method: 'GET', path: OBJECT, headers: { range: 'bytes=-1' } })).status).toBe(500);
    await expect(request({ method: 'GET', path: OBJECT }), 'the download has begun').rejects.toMatchObject({
      code: 'corrupt',
    });
  });
});
