/** The index process queues the calls of local and of remote gateways by account. */
import { expect, test, vi } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { FairTurns, silentLog } from '../../src/base/index.ts';
import { openMemoryStore } from '../../src/blocker/index.ts';
import { INDEX_PROCESS, type IndexProcessMethods } from '../../src/cluster/index-methods.ts';
import { type IndexEnvironment, serveIndex } from '../../src/node/index/services.ts';
import { Channel, memoryPorts, type None, toJson } from '../../src/rpc/index.ts';

async function start() {
  const clock = new ManualClock();
  const turns = new FairTurns(clock);
  const next = vi.spyOn(turns, 'next').mockRejectedValue(new Error('no turn'));
  const listen = vi.fn<IndexEnvironment['listen']>(async () => null);
  const [port, childPort] = memoryPorts();
  serveIndex(childPort, clock, async () => ({ store: openMemoryStore(), log: silentLog, turns, listen }));
  const index = new Channel<None, IndexProcessMethods>(port, {}, INDEX_PROCESS, clock);
  await index.request('start', { config: { name: 'n1', gc: {} }, bootId: 'boot' } as never);
  await index.request('table', { volumes: [] } as never);
  return { index, next, listen };
}

test('a call waits for the turn of its payer, or else of the account that it names', async () => {
  const { index, next, listen } = await start();
  const request = { account: 'demo' };
  await expect(index.request('relay', toJson({ name: 'look', request, payer: 'other' }))).rejects.toThrow('no turn');
  await expect(listen.mock.calls[0]![0]({ name: 'objects', request })).rejects.toThrow('no turn');
  expect(next.mock.calls.map(String)).toEqual(['other,true', 'demo,false']);
});

test('a change without a request id is refused, because its retry could not be recognized', async () => {
  const { index } = await start();
  const change = toJson({ name: 'remove', request: { account: 'demo' } });
  await expect(index.request('relay', change)).rejects.toThrow('has no request id');
});
