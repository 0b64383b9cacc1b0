import { expect, test, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { AdminHandlers } from '../../../src/api/handlers.ts';
import { type Job, onAbort, startJob } from '../../../src/api/jobs/job.ts';
import { nextTurn, silentLog } from '../../../src/base/index.ts';
import { HangWatch } from '../../../src/cluster/leases/hang-watch.ts';
import { DATA_PROCESS } from '../../../src/cluster/protocol.ts';
import { guardStreams } from '../../../src/node/control/hang-guard.ts';

/** Returns a node whose lease has just expired. Its data process responds to nothing until `resume`. */
function expiredNode({ isWorking = false } = {}) {
  const clock = new ManualClock();
  const onHang = vi.fn();
  const hang = new HangWatch({ node: 'n1', clock, log: silentLog, onHang });
  const resumed = Promise.withResolvers<void>();
  const send = vi.fn(() => resumed.promise.then(() => 'done'));
  const request = hang.guardCalls(send as never, DATA_PROCESS.methods);
  void hang.watch(resumed.promise, () => isWorking);
  return {
    ...{ clock, hang, onHang, send },
    resume: () => Promise.resolve(resumed.resolve()).then(nextTurn),
    call: (method: 'snapshot' | 'stats') => request(method, {} as never).catch((error: unknown) => error),
    async pass(ms: number) {
      for (let passed = 0; passed < ms; passed += 250) {
        clock.advance(250);
        await nextTurn();
      }
    },
  };
}

test('calls in flight end when the process hangs, and a change has an unknown outcome', async () => {
  const node = expiredNode();
  const [change, query] = [node.call('snapshot'), node.call('stats')];
  await node.pass(2000);
  const message = expect.stringContaining('the data process of node n1 is hung');
  expect(await change).toMatchObject({ code: 'timeout', reason: 'hung-in-flight', message });
  expect(await query).toMatchObject({ code: 'timeout', reason: 'hung', message });
  expect(node.onHang).toHaveBeenCalledOnce();
});

test('a hung process receives no calls until it responds', async () => {
  const node = expiredNode();
  await node.pass(2000);
  expect(await node.call('snapshot')).toMatchObject({ code: 'unavailable', reason: 'hung' });
  expect(await node.call('stats'), 'the in-use check must not see a dead node').toMatchObject({ code: 'timeout' });
  expect(node.send).not.toHaveBeenCalled();
  await node.resume();
  expect(await node.call('snapshot')).toBe('done');
});

test.each([
  ['a short stall', false, 1750],
  ['a lack of CPU time', true, 29_000],
])('%s fails no call', async (_, isWorking, stallMs) => {
  const node = expiredNode({ isWorking });
  const change = node.call('snapshot');
  await node.pass(stallMs);
  await node.resume();
  await node.pass(5000);
  expect([await change, node.hang.isHung]).toEqual(['done', false]);
});

test('a process that spins is hung after 30 s', async () => {
  const node = expiredNode({ isWorking: true });
  await node.pass(30_000);
  expect(node.hang.isHung).toBe(true);
});

test('a pause of the control process does not count', async () => {
  const node = expiredNode();
  node.clock.advance(60_000);
  await nextTurn();
  expect(node.hang.isHung).toBe(false);
});

test('a hang cancels transfers, and refuses new ones', async () => {
  const node = expiredNode();
  const job: Job<void> = startJob('export', null, ({ signal }) => new Promise((resolve) => onAbort(signal, resolve)));
  const handlers = guardStreams(node.hang, { beginExport: async () => ({ job }) } as unknown as AdminHandlers);
  const begin = () => handlers.beginExport({} as never, {} as never);
  await begin();
  await node.pass(2000);
  expect(job.signal.reason).toMatchObject({ reason: 'hung' });
  await expect(begin()).rejects.toMatchObject({ code: 'unavailable', reason: 'hung' });
});
