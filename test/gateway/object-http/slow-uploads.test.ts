/** One account's slow uploads, and the other accounts at the same gateway. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { type ClientRequest, request as httpRequest, type IncomingMessage } from 'node:http';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { type ObjectServerOptions, startObjectServer } from '../../../src/gateway/object-http/server.ts';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { settle, stateOf, TestClock } from '../../objects/support.ts';
import { type RequestHeaders, send } from '../swift/client.ts';
import { Users } from '../swift/users.ts';
import { newWorld, type World } from '../swift/world.ts';

let world: World;
let tokens: Record<string, RequestHeaders>;
let server: Awaited<ReturnType<typeof startObjectServer>> | null;

beforeEach(async () => {
  const clock = new TestClock();
  const users = new Users(clock);
  world = newWorld(clock, { authentication: users.authentication, uploadBytes: 2 * BLOCK_BYTES });
  tokens = { demo: await users.add('demo:anna', 'owner'), other: await users.add('other:bob', 'owner') };
  for (const account of ['demo', 'other'])
    await send(
      world.swift,
      { method: 'PUT', path: `${account}/box`, headers: { 'x-container-write': 'demo' } },
      tokens[account],
    );
  server = null;
});
afterEach(() => server?.close());

/** Starts uploads of the account `demo` that take all upload memory. The returned function completes them. */
async function stallUploads(target: string): Promise<() => Promise<unknown>> {
  const end = Promise.withResolvers<void>();
  async function* body() {
    yield Buffer.alloc(1);
    await end.promise;
  }
  const headers = { ...tokens.demo, 'transfer-encoding': 'chunked' };
  const uploads = [1, 2, 3, 4].map((name) =>
    world.swift.handle({ method: 'PUT', url: `/v1/AUTH_${target}/box/${name}`, origin: '', headers, body: body() }),
  );
  await settle();
  return () => {
    end.resolve();
    return Promise.all(uploads);
  };
}

async function listen(options: Partial<ObjectServerOptions>): Promise<void> {
  server = await startObjectServer({
    host: '127.0.0.1',
    port: 0,
    tls: null,
    handler: world.swift,
    log: silentLog,
    ...options,
  });
}

/** Sends the first of two bytes. The outcome is the status, or the code of the connection's error. */
function beginUpload(account: string): { request: ClientRequest; outcome: Promise<number | string | undefined> } {
  const headers = { ...tokens[account], 'content-length': 2 };
  const request = httpRequest({
    host: '127.0.0.1',
    port: server!.port,
    method: 'PUT',
    path: `/v1/AUTH_${account}/box/x`,
    headers,
    agent: false,
  });
  const outcome = new Promise<number | string | undefined>((resolve) => {
    request.on('response', (response) => resolve(response.resume().statusCode));
    request.on('error', (error: NodeJS.ErrnoException) => resolve(error.code));
  });
  request.write('a');
  return { request, outcome };
}

it.each(['demo', 'other'])(
  "uploads to %s that hold all memory do not delay another account's upload",
  async (target) => {
    const finish = await stallUploads(target);
    const own = send(world.swift, { method: 'PUT', path: 'demo/box/small', body: 'hi' }, tokens.demo);
    for (const body of ['hi', Buffer.alloc(2 * BLOCK_BYTES + 1)])
      expect((await send(world.swift, { method: 'PUT', path: 'other/box/x', body }, tokens.other)).status).toBe(201);
    expect(await stateOf(own)).toBe('pending');
    await finish();
    expect((await own).status).toBe(201);
  },
);

it('one account cannot take all connections', async () => {
  await listen({ maxConnections: 16 });
  const answer = vi.spyOn(world.swift, 'handle');
  const slow = Array.from({ length: 14 }, () => beginUpload('demo'));
  await vi.waitUntil(() => answer.mock.calls.length === 14, { timeout: 60_000 });
  expect(await beginUpload('demo').outcome).toBe(503);
  const other = beginUpload('other');
  for (const { request, outcome } of [other, ...slow]) {
    request.end('b');
    expect(await outcome).toBe(201);
  }
  const next = beginUpload('demo');
  next.request.end('b');
  expect(await next.outcome).toBe(201);
});

it('the idle timeout ends a stalled client, but not an upload that waits for memory', async () => {
  const finish = await stallUploads('demo');
  await listen({});
  const received: IncomingMessage[] = [];
  const record = (message: unknown) => void received.push((message as { request: IncomingMessage }).request);
  subscribe('http.server.request.start', record);
  onTestFinished(() => void unsubscribe('http.server.request.start', record));
  const [waiting, stalled] = [beginUpload('demo'), beginUpload('other')];
  await vi.waitUntil(() => received.filter(({ readableDidRead }) => readableDidRead).length === 2, { timeout: 60_000 });
  await settle();
  for (const { socket } of received) socket.emit('timeout');
  expect(await stalled.outcome).toBe('ECONNRESET');
  waiting.request.end('b');
  await finish();
  expect(await waiting.outcome).toBe(201);
});
