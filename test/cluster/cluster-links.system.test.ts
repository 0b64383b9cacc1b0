/** Calls between control processes over real links, whose credit bounds the responses that are outstanding. */
import { afterEach, expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { LANES, NODE_CODEC } from '../../src/cluster/node-codec.ts';
import { FORWARDED_METHODS, NODE_METHODS } from '../../src/cluster/protocol.ts';
import { DEFAULT_LIMITS } from '../../src/net/index.ts';
import { LinkCalls, type MethodTable } from '../../src/rpc/index.ts';
import { MAX_QUEUED_REQUESTS } from '../../src/rpc/link-queue.ts';
import { connectAll, linkBetween, startMembers, stopAll } from '../net/hosts.ts';

afterEach(stopAll);

const SCANS = LANES.scan.maxRequests;
const range = (length: number) => Array.from({ length }, (_, place) => place);

/** Every method returns `id`, or a string of `bytes`. The `stalled` ones wait for `resume`. */
async function connect(...stalled: string[]) {
  const { promise: resumed, resolve: resume } = Promise.withResolvers<void>();
  const served: number[] = [];
  const serve = async (name: string, { id, bytes }: { id?: number; bytes?: number }) => {
    if (id !== undefined) served.push(id);
    if (stalled.includes(name)) await resumed;
    return bytes === undefined ? id : 'x'.repeat(bytes);
  };
  const handlers = Object.keys(NODE_METHODS).map((name) => [name, serve.bind(null, name)]);
  const clock = new ManualClock();
  const calls = new LinkCalls<MethodTable>(NODE_CODEC, NODE_METHODS, Object.fromEntries(handlers), clock);
  const members = await startMembers(2);
  const peer = members[1]!.host;
  peer.handle('control', {
    message() {},
    request(_link, type, metadata, payload, responder) {
      if (type === NODE_CODEC.frameType) calls.serve(payload, responder);
      else void resumed.then(() => responder.reply(0, metadata));
    },
  });
  await connectAll(members);
  const link = linkBetween(members[0]!, members[1]!, 'control');
  const call = calls.over(link);
  /** Resolves to the result or the error code of each call. */
  const callMany = (name: string, count: number) =>
    Promise.all(range(count).map((id) => call(name, { id }).catch(({ code }) => code)));
  return { call, callMany, served, resume, clock, link, peer };
}

it('keeps the lanes within the credit of a link', () => {
  const sum = (key: 'maxRequests' | 'maxBytes') => Object.values(LANES).reduce((total, lane) => total + lane[key], 0);
  expect(sum('maxRequests')).toBeLessThanOrEqual(DEFAULT_LIMITS.maxOutstandingRequests);
  expect(sum('maxBytes')).toBeLessThanOrEqual(DEFAULT_LIMITS.maxOutstandingBytes);
});

it('sends queued calls in order, and refuses only those above the limit of the queue', async () => {
  const { callMany, served } = await connect();
  const accepted = range(SCANS + MAX_QUEUED_REQUESTS);
  expect(await callMany('check', accepted.length + 1)).toEqual([...accepted, 'unavailable']);
  expect(served).toEqual(accepted);
});

it.each([
  ['all other methods', Object.keys(NODE_METHODS).filter((name) => name !== 'heartbeat'), ['heartbeat']],
  ['the data process', [...Object.keys(FORWARDED_METHODS), 'settle', 'drain'], ['status', 'report', 'job', 'relay']],
  ['checks', ['check'], ['task', 'stats', 'snapshot']],
  ['operations', ['own', 'handOver', 'drain'], ['groupStep', 'stats', 'drainState']],
  ['calls that call other nodes', ['relay', 'removeNode'], ['stats', 'status', 'drain']],
])('serves other calls during a stall of %s', async (_, stalled, others) => {
  const { call, callMany } = await connect(...stalled);
  for (const name of stalled) void callMany(name, 130);
  for (const name of others) expect(await call(name, { id: 1 })).toBe(1);
});

it('never sends a call that has timed out or was cancelled in the queue', async () => {
  const { call, callMany, served, resume, clock } = await connect('check');
  const running = callMany('check', SCANS);
  const cancellation = new AbortController();
  const withdrawn = Promise.allSettled([
    call('check', { id: 100 }, 50),
    call('check', { id: 101 }, undefined, cancellation.signal),
  ]);
  const last = call('check', { id: 102 });
  clock.advance(50);
  cancellation.abort('cancelled');
  expect(await withdrawn).toMatchObject([{ reason: { code: 'unavailable' } }, { reason: 'cancelled' }]);
  resume();
  await Promise.all([running, last]);
  expect(served).toEqual([...range(SCANS), 102]);
});

it('fails queued calls as unsent when the connection ends', async () => {
  const { callMany, peer } = await connect('check');
  const outcomes = callMany('check', SCANS + 2);
  await peer.stop();
  expect(await outcomes).toEqual([...Array(SCANS).fill('timeout'), 'unavailable', 'unavailable']);
});

it('waits for credit that other users of the link hold', async () => {
  const { call, link, resume } = await connect();
  while (link.canRequest(0, 8 << 20)) void link.call(9, Buffer.of(), null, { timeoutMs: 60_000, replyBytes: 8 << 20 });
  const result = call('status', { id: 1 });
  resume();
  expect(await result).toBe(1);
});

it('repeats an idempotent call until its response fits, and no other call', async () => {
  const { call, served } = await connect();
  expect(await call('diff', { bytes: 5 << 20 })).toHaveLength(5 << 20);
  expect(await call('snapshot', { id: 1, bytes: 200 << 10 })).toHaveLength(200 << 10);
  await expect(call('snapshot', { id: 2, bytes: 300 << 10 })).rejects.toMatchObject({ code: 'internal' });
  expect(served).toEqual([1, 2]);
});
