/** `/healthcheck?ready`, with the decisions of the gateway and of its control process. */
import { expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { StoreProbe } from '../../../src/api/probes.ts';
import { ArchipelagoError, nextTurn } from '../../../src/base/index.ts';
import { Readiness } from '../../../src/gateway/object-http/readiness.ts';
import { NodeReadiness } from '../../../src/services/object-gateway/node-readiness.ts';

const HOUR_MS = 3_600_000;

function setUp() {
  const clock = new ManualClock();
  const world = { hasLease: true, peers: ['n2'], store: 'ok' as StoreProbe['state'], offsetsMs: [0, 0] };
  const node = new NodeReadiness({
    node: 'n1',
    hasLease: () => world.hasLease,
    voters: () => ['n1', 'n2', 'n3'],
    isConnected: (peer) => world.peers.includes(peer),
    store: () => world.store,
    clocks: async () => [0, ...world.offsetsMs].map((clockOffsetMs) => ({ name: '', clockOffsetMs, roundTripMs: 0 })),
  });
  const [nodeProblem, lookUp] = [vi.fn(async () => node.problem()), vi.fn(async (): Promise<unknown> => null)];
  const readiness = new Readiness({ nodeProblem, lookUp, clock });
  const check = async (change: Partial<typeof world> = {}, samples = 0) => {
    Object.assign(world, change);
    for (let count = 0; count < samples; count++) node.sample();
    await nextTurn();
    const response = readiness.handle();
    await nextTurn();
    clock.advance(250);
    const { status, body } = await response;
    return `${status} ${body}`.trim();
  };
  return { clock, readiness, nodeProblem, lookUp, check };
}

it('leaves the plain health check to Swift', () => {
  const accepts = (query: string) => setUp().readiness.accepts({ url: `/healthcheck${query}` });
  expect(['', '?already', '?ready', '?a&ready=1'].map(accepts)).toEqual([false, false, true, true]);
});

it('waits for the first lease, and then outlasts an election, but not the loss of the majority', async () => {
  const { check } = setUp();
  expect(await check({ hasLease: false })).toBe('503 Not ready: the node has no lease.');
  expect(await check({ hasLease: true })).toBe('200 OK');
  expect(await check({ hasLease: false }, 3)).toBe('200 OK');
  expect(await check({}, 1)).toMatch(/^503 .*lease/);
  expect(await check({ hasLease: true })).toBe('200 OK');
  expect(await check({ hasLease: false, peers: [] })).toMatch(/^503 .*quorum/);
  expect(await check({ hasLease: true, store: 'failing' })).toMatch(/^503 .*store/);
});

it('blames its own clock only if most clocks differ', async () => {
  const { check } = setUp();
  expect(await check({ offsetsMs: [HOUR_MS, 0] }, 5)).toBe('200 OK');
  expect(await check({ offsetsMs: [HOUR_MS] }, 5)).toBe('200 OK');
  expect(await check({ offsetsMs: [-HOUR_MS, -HOUR_MS] }, 5)).toMatch(/^503 .*clock/);
  expect(await check({ offsetsMs: [-HOUR_MS] }, 5)).toMatch(/^503 .*clock/);
  expect(await check({ offsetsMs: [60_000, 60_000] }, 5)).toBe('200 OK');
});

it('outlasts a failover of the index with one lookup, and recovers from a failure without a check', async () => {
  const { check, clock, lookUp, readiness } = setUp();
  const stall = Promise.withResolvers();
  lookUp.mockReturnValueOnce(stall.promise);
  await check();
  clock.advance(29_000);
  expect(await check()).toBe('200 OK');
  clock.advance(1000);
  expect(await check()).toMatch(/^503 .*index/);
  expect(lookUp).toHaveBeenCalledOnce();
  stall.reject(new Error('damaged'));
  await nextTurn();
  expect(readiness.sample()).toMatch('index');
  await nextTurn();
  expect(readiness.sample()).toBeNull();
});

it('shares one call to a control process that fails', async () => {
  const { readiness, nodeProblem } = setUp();
  nodeProblem.mockRejectedValue(new ArchipelagoError('timeout', 'refused'));
  expect(await Promise.all([readiness.handle(), readiness.handle()])).toMatchObject([{ status: 503 }, { status: 503 }]);
  expect(nodeProblem).toHaveBeenCalledOnce();
});
