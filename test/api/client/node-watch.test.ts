import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { AdminClient } from '../../../src/api/client/client.ts';
import { watchNode } from '../../../src/api/client/node-watch.ts';
import { nextTurn } from '../../../src/base/index.ts';
import { temporaryDirectory } from '../../backup/support.ts';

async function pass(clock: ManualClock, seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    clock.advance(1000);
    await nextTurn();
  }
}

it('a request waits as long as a slow node responds to probes', async () => {
  const [clock, ended] = [new ManualClock(), new AbortController()];
  const probe = () => new Promise<void>((resolve) => clock.setTimer(10_500, resolve));
  const onWait = vi.fn();
  const request = { address: 'n1', isChange: true, shortRequest: 'DELETE /v1/volumes/disk' };
  const watching = watchNode({ ...request, clock, probe, onWait, ended: ended.signal });
  await pass(clock, 100);
  ended.abort();
  expect(await watching).toBeNull();
  expect(onWait).toHaveBeenCalledWith(expect.stringContaining('to complete DELETE /v1/volumes/disk'));
});

it.each([
  ['a query', (client: AdminClient) => client.request('listVolumes'), /^use another node/],
  ['a change', (client: AdminClient) => client.request('removeVolume', { name: 'disk' }), /outcome is unknown/],
  ['a transfer', (client: AdminClient) => client.open('beginExport', { body: { volume: 'disk' } }), /unknown/],
])('%s to a frozen node names its wait, and then fails', async (_, send, hint) => {
  const socket = join(temporaryDirectory(), 'admin.sock');
  const server = createServer().listen(socket);
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const [clock, onWait] = [new ManualClock(), vi.fn()];
  const outcome = send(new AdminClient(socket, clock, {}, { onWait })).catch((error: unknown) => error);
  await once(server, 'request');
  await pass(clock, 4);
  expect(onWait.mock.calls).toEqual([[`waiting for the node at ${socket}, which does not respond`]]);
  await pass(clock, 9);
  expect(await outcome).toMatchObject({ code: 'timeout', hint: expect.stringMatching(hint) });
});
