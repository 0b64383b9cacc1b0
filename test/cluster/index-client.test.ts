/** Which requests to the object index the gateway retries, over the real socket protocol. */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ArchipelagoError } from '../../src/base/index.ts';
import { IndexClient, retrying } from '../../src/cluster/index-client.ts';
import type { IndexRouterMethods } from '../../src/cluster/index-methods.ts';
import type { IndexCall } from '../../src/cluster/protocol.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { Channel, fromJson, LinePort, type None, toJson } from '../../src/rpc/index.ts';
import { temporaryDirectory } from '../e2e/support/clients.ts';

it.each([
  { name: 'removeAll', code: 'unavailable', attempts: 2 },
  { name: 'removeAll', code: 'stale-epoch', attempts: 2 },
  { name: 'look', code: 'timeout', attempts: 2 },
  { name: 'look', code: 'corrupt', attempts: 1 },
  { name: 'removeAll', code: 'timeout', attempts: 2 },
] as const)('$name that fails with $code is sent $attempts times', async ({ name, code, attempts }) => {
  let received = 0;
  const files = async (request: IndexCall) => {
    if (request.name === 'stamp') return 'stamp';
    if (++received === 1) throw new ArchipelagoError(code, 'planted');
    return request.name === 'once' ? { result: 'done' } : 'done';
  };
  const path = join(temporaryDirectory(), 'files.sock');
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    new Channel<IndexRouterMethods, None>(
      new LinePort(socket),
      { files, relay: (request) => files(fromJson(request)).then(toJson) },
      { name: 'the client', methods: {} },
      systemClock,
    );
    sockets.push(socket);
  }).listen(path);
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  await once(server, 'listening');
  const outcome = await new IndexClient(path, systemClock)
    .call(name, {} as never)
    .catch((error: ArchipelagoError) => error.code);
  expect([outcome, received]).toEqual([attempts === 1 ? code : 'done', attempts]);
});

it('a request that only reaches previous owners ends with timeout, which clients see as 503', async () => {
  const clock = new ManualClock();
  const ask = retrying(async () => {
    clock.advance(30_000);
    throw new ArchipelagoError('stale-epoch', 'planted');
  }, clock);
  await expect(ask('look', { account: 'demo', container: null, name: null })).rejects.toMatchObject({
    code: 'timeout',
  });
});
