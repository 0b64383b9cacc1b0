/** When GC cycles start, and on which node: the schedule with a fake data process and a manual clock. */

import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { startWorkers } from '../../../chaos/sim/workers.ts';
import { ArchipelagoError, type LivenessEpoch, silentLog } from '../../../src/base/index.ts';
import type { LeaderWorkers } from '../../../src/cluster/leader-workers.ts';
import type { GcResult, RemovalsResult } from '../../../src/cluster/protocol.ts';
import { JobTable } from '../../../src/gateway/admin/job-table.ts';
import type { Command, CommandValues } from '../../../src/registry/index.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import type { GcWorkerOptions } from '../../../src/services/gc/options.ts';
import { MAX_BASELINE_AGE_MS } from '../../../src/services/gc/scan-baseline.ts';
import { ScopedGcWorker } from '../../../src/services/gc/scoped-worker.ts';
import { GcWorker } from '../../../src/services/gc/worker.ts';
import { epoch, RegistryHarness } from '../../registry/harness.ts';

const INTERVAL_MS = 60_000;

class ScheduledNode {
  readonly clock = new ManualClock();
  readonly story = new RegistryHarness();
  readonly gc: GcWorker;
  readonly workers: LeaderWorkers;
  /** The cycles of the data process. The test ends each one. */
  readonly cycles: { resolve: (collected: RemovalsResult) => void; reject: (error: Error) => void }[] = [];
  readonly jobs = new JobTable({ node: 'a', runId: '00000000', clock: this.clock, log: silentLog });
  readonly methods: string[] = [];
  stops = 0;
  availableBytes = 1000;
  checkpoints: () => Promise<unknown> = async () => undefined;
  /** The ids of volumes that were stored without a GC scope. Their removal needs a full scan. */
  readonly unscoped = ['old1', 'old2'].map((name) => this.story.create(name).id);
  alive = true;

  constructor(intervalMs = INTERVAL_MS) {
    this.story.startNode('a');
    this.story.do({ type: 'raiseLevel', level: LATEST_LEVEL });
    const options: GcWorkerOptions = {
      node: 'a',
      config: { gc: { intervalMs, maxOperationsPerSecond: 1000, memoryBytes: 1 << 20 } },
      registry: this.story.registry,
      livenessEpoch: () => (this.alive ? (1 as LivenessEpoch) : null),
      request: (method) => this.request(method) as Promise<never>,
      links: () => ({ call: () => this.checkpoints() as Promise<never> }),
      propose: <Type extends Command['type']>(command: Extract<Command, { type: Type }>) => this.propose<Type>(command),
      jobs: this.jobs,
      clock: this.clock,
      log: silentLog,
    };
    this.gc = new GcWorker(options);
    this.workers = startWorkers(options, new ScopedGcWorker(options), this.gc);
  }

  private request(method: string): Promise<unknown> {
    if (method === 'collection') return Promise.resolve({ phase: 'marking', volumesRead: 2, volumes: 5 });
    if (method === 'storeStatus') return Promise.resolve({ usedBytes: 1000, availableBytes: this.availableBytes });
    if (method === 'scopeOwners') return Promise.resolve([]);
    if (method === 'stopCollecting' || method === 'stopRemovals') {
      this.stops++;
      return Promise.resolve(null);
    }
    this.methods.push(method);
    return new Promise((resolve, reject) => this.cycles.push({ resolve, reject }));
  }

  private async propose<Type extends Command['type']>(
    command: Extract<Command, { type: Type }>,
  ): Promise<CommandValues[Type]> {
    return this.story.do<Type>(command);
  }

  /** Advances the clock, and returns the total number of cycles that were started. */
  async pass(ms: number): Promise<number> {
    this.clock.advance(ms);
    for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
    return this.cycles.length;
  }

  async end(freedObjects: number, error: GcResult['error'] = null): Promise<void> {
    this.cycles
      .at(-1)
      ?.resolve({ freedObjects, freedBytes: 512 * freedObjects, seen: 2 * freedObjects, error, isComplete: true });
    await this.pass(0);
  }

  remove(volume = this.story.create(`v${this.clock.nowMs()}`).id): void {
    this.story.do({ type: 'remove', id: volume, epoch: epoch(0) });
  }

  get record() {
    return this.story.registry.collection();
  }
}

it('a leader runs GC periodically, and soon after the removal of a volume without a scope', async () => {
  const node = new ScheduledNode();
  expect(await node.pass(3 * INTERVAL_MS)).toBe(0);
  node.workers.leaderChanged(true);
  expect(await node.pass(INTERVAL_MS - 1)).toBe(0);
  expect(await node.pass(1)).toBe(1);
  await node.end(7);
  expect(node.record).toMatchObject({
    running: null,
    last: { cycle: 1, freedObjects: 7, error: null },
    totals: { cycles: 1, freedBytes: 3584 },
  });
  expect(node.gc.seen).toBe(14);
  node.remove(node.unscoped[0]);
  expect(await node.pass(4000)).toBe(2);
  // A removal during a cycle is left for the next cycle.
  node.remove(node.unscoped[1]);
  expect(await node.pass(INTERVAL_MS)).toBe(2);
  await node.end(0);
  expect(await node.pass(4000)).toBe(3);
  await node.end(0);
  expect(await node.pass(INTERVAL_MS - 1)).toBe(3);
  expect(await node.pass(1)).toBe(4);
});

it('with an interval of 0, GC runs only on request, and then immediately', async () => {
  const node = new ScheduledNode(0);
  node.workers.leaderChanged(true);
  node.remove();
  node.remove(node.unscoped[0]);
  expect(await node.pass(10 * INTERVAL_MS)).toBe(0);
  node.story.do({ type: 'requestCollection' });
  node.gc.collectNow();
  expect(await node.pass(1)).toBe(1);
  // A request during a cycle needs another one: the running cycle may have started too early.
  node.gc.collectNow();
  await node.end(1);
  expect(await node.pass(1)).toBe(2);
  await node.end(1);
  expect(await node.pass(10 * INTERVAL_MS)).toBe(2);
});

it('only the leader accepts a request', () => {
  const node = new ScheduledNode();
  expect(() => node.gc.collectNow()).toThrow(ArchipelagoError);
});

it('a deposed leader stops its cycle without recording its end, and the next leader starts another', async () => {
  const node = new ScheduledNode();
  node.workers.leaderChanged(true);
  await node.pass(INTERVAL_MS);
  node.workers.leaderChanged(false);
  expect(node.stops).toBe(1);
  await node.end(3, { code: 'unavailable', message: 'stopped', hint: null });
  expect(node.record).toMatchObject({ running: { cycle: 1 }, last: null });
  expect(await node.pass(INTERVAL_MS)).toBe(1);
  node.workers.leaderChanged(true);
  expect(await node.pass(4000)).toBe(2);
  await node.end(3);
  expect(node.record).toMatchObject({ running: null, last: { cycle: 2, freedObjects: 3 } });
});

it('a cycle whose data process has died is recorded as failed, and retried with a backoff', async () => {
  const node = new ScheduledNode();
  node.workers.leaderChanged(true);
  await node.pass(INTERVAL_MS);
  node.cycles[0]?.reject(new ArchipelagoError('timeout', 'the other process has ended'));
  await node.pass(0);
  expect(node.record).toMatchObject({ running: null, last: { cycle: 1, error: { code: 'timeout' } } });
  expect(await node.pass(4000)).toBe(2);
  node.cycles[1]?.reject(new ArchipelagoError('unavailable', 'the index process has not started: wrong key'));
  await node.pass(0);
  expect(node.record.last).toMatchObject({ cycle: 2, error: { message: expect.stringContaining('wrong key') } });
  expect([await node.pass(4000), await node.pass(4000)]).toEqual([2, 3]);
});

it('an interrupted cycle keeps its position while its attempts make progress', async () => {
  const node = newLeader();
  const interrupt = async () => {
    node.cycles.at(-1)!.reject(new ArchipelagoError('timeout', 'the other process has ended'));
    await node.pass(0);
  };
  await node.pass(INTERVAL_MS);
  node.story.do({ type: 'advanceCollection', cycle: 1, position: { kind: 'page', cursor: 0 } });
  await interrupt();
  expect(node.record).toMatchObject({ running: { cycle: 1, position: { cursor: 0 } }, last: null });
  await node.pass(4000);
  await interrupt();
  expect(node.record).toMatchObject({ running: null, last: { cycle: 1, error: { code: 'timeout' } } });
});

it('a new leader repeats a cycle whose process has ended', async () => {
  const node = newLeader();
  await node.pass(INTERVAL_MS);
  node.cycles[0]!.reject(new ArchipelagoError('timeout', 'the data process is hung'));
  await node.pass(0);
  for (const isLeader of [false, true]) node.workers.leaderChanged(isLeader);
  expect(await node.pass(4000)).toBe(2);
});

it('records a failure if the data process does not start', async () => {
  const node = newLeader();
  node.alive = false;
  await node.pass(INTERVAL_MS);
  for (const _ of [1, 2]) await node.pass(10_000);
  expect(node.record.last).toBeNull();
  await node.pass(30_000);
  expect(node.record.last?.error?.message).toContain('does not complete its start');
});

it('records why a cycle ended early', async () => {
  const node = new ScheduledNode();
  node.workers.leaderChanged(true);
  await node.pass(INTERVAL_MS);
  await node.end(2, { code: 'corrupt', message: 'a map cannot be read', hint: null });
  expect(node.record.last).toMatchObject({ freedObjects: 2, error: { code: 'corrupt' } });
});

it('a cycle waits for the checkpoints of the owners, and also runs if they fail', async () => {
  const node = new ScheduledNode();
  const { promise, reject } = Promise.withResolvers<void>();
  node.checkpoints = () => promise;
  node.workers.leaderChanged(true);
  expect(await node.pass(INTERVAL_MS)).toBe(0);
  reject(new ArchipelagoError('timeout', 'the node does not respond'));
  expect(await node.pass(0)).toBe(1);
});

it('a cancelled job stops its cycle, which is recorded as cancelled and not retried', async () => {
  const node = new ScheduledNode();
  node.workers.leaderChanged(true);
  await node.pass(INTERVAL_MS);
  await node.pass(250);
  const [job] = node.jobs.list(1);
  expect(job).toMatchObject({ kind: 'gc', progress: { done: 2, total: 5, phase: 'marking' } });
  const cancelled = node.jobs.cancel(job!.id, 'anna');
  expect(node.stops).toBe(1);
  await node.end(3, { code: 'unavailable', message: 'stopped', hint: null });
  expect((await cancelled).state).toBe('cancelled');
  const error = { code: 'cancelled', message: expect.stringContaining('cancelled by anna') };
  expect(node.record).toMatchObject({ running: null, last: { freedObjects: 3, error } });
  expect([await node.pass(INTERVAL_MS - 1), await node.pass(1)]).toEqual([1, 2]);
  const late = node.jobs.cancel(node.jobs.list(1)[0]!.id, 'anna');
  await node.end(1);
  expect([(await late).state, node.record.last?.error]).toEqual(['done', null]);
});

function newLeader(intervalMs = INTERVAL_MS): ScheduledNode {
  const node = new ScheduledNode(intervalMs);
  node.workers.leaderChanged(true);
  return node;
}

it('a removal starts a scoped cycle, which neither delays a full scan nor waits for one', async () => {
  const node = newLeader();
  node.remove();
  await node.pass(4000);
  await node.end(2);
  expect(node.record.last).toMatchObject({ cycle: 1, removals: 1, freedObjects: 2 });
  await node.pass(INTERVAL_MS - 4000);
  node.remove();
  await node.pass(4000);
  await node.end(3);
  expect(node.methods).toEqual(['collectRemovals', 'collect', 'collectRemovals']);
  // A client that waits for cycle 2 must not take the scoped cycle for it.
  expect(node.record).toMatchObject({ running: { cycle: 2 }, last: { cycle: 1 }, totals: { freedObjects: 5 } });
});

it('a removal passes to a full scan if its scoped cycle keeps ending the process', async () => {
  const node = newLeader();
  node.remove();
  for (const _ of [1, 2, 3]) {
    await node.pass(4000);
    node.cycles.at(-1)?.reject(new ArchipelagoError('unavailable', 'the index process has exited'));
    await node.pass(0);
  }
  await node.pass(4000);
  expect(node.methods).toEqual(['collectRemovals', 'collectRemovals', 'collectRemovals', 'collect']);
});

it.each([
  ['unavailable', 'another scoped cycle'],
  ['corrupt', 'a full scan'],
] as const)('records the cause of a scoped cycle that fails with %s, until %s succeeds', async (code, _) => {
  const node = newLeader();
  const recorded = () => node.story.registry.collection().scopedFailure;
  const error = { code, message: 'the cause', hint: null };
  node.remove();
  await node.pass(4000);
  await node.end(0, error);
  await node.pass(4000);
  expect(recorded()).toMatchObject({ node: 'a', removals: 1, error });
  await node.end(1);
  expect(recorded()).toBeUndefined();
});

it('a removal outlives a leader, and passes to a full scan if its scoped cycle fails', async () => {
  const node = newLeader();
  node.remove();
  await node.pass(4000);
  node.workers.leaderChanged(false);
  await node.end(0, { code: 'unavailable', message: 'stopped', hint: null });
  node.workers.leaderChanged(true);
  await node.pass(4000);
  await node.end(0, { code: 'corrupt', message: 'a map cannot be read', hint: null });
  await node.pass(4000);
  expect([node.stops, node.methods]).toEqual([1, ['collectRemovals', 'collectRemovals', 'collect']]);
});

it.each([
  [10 * INTERVAL_MS, ['collectRemovals', 'collect']],
  [0, []],
])('with an interval of %d, a removal and low space start %j', async (intervalMs, methods) => {
  const node = newLeader(intervalMs);
  node.remove();
  for (const _ of [1, 2]) await node.pass(30_000);
  expect(node.methods).not.toContain('collect');
  node.availableBytes = 10;
  for (const _ of [1, 2]) await node.pass(30_000);
  expect(node.methods).toEqual(methods);
});

describe('a periodic scan', () => {
  const FAILURE = { code: 'corrupt', message: 'a map cannot be read', hint: null } as const;
  const respondWith = (checkpoints: ScheduledNode['checkpoints']) => (node: ScheduledNode) => {
    node.checkpoints = checkpoints;
  };
  const elect = ({ workers }: ScheduledNode) => {
    for (const isLeader of [false, true]) workers.leaderChanged(isLeader);
  };
  const CHANGES: Record<string, (node: ScheduledNode) => unknown> = {
    'a garbage event': respondWith(async () => ({ garbageEvents: 8 })),
    'a change of a record': ({ story }) => story.create('disk'),
    'the restart of a node': ({ story }) => story.startNode('b'),
    'a registry snapshot': ({ story: { registry } }) => registry.load([...registry.entries()]),
    'a request in the registry': ({ story }) => story.do({ type: 'requestCollection' }),
    'a request of a client': ({ gc }) => gc.collectNow(),
    'an election': elect,
    'a day': ({ clock }) => clock.advance(MAX_BASELINE_AGE_MS),
  };
  const UNKNOWNS: typeof CHANGES = {
    'a node does not respond': respondWith(() => Promise.reject(new ArchipelagoError('timeout', 'no response'))),
    'a node is down': ({ story }) =>
      story.do({ type: 'expireNode', node: 'b', livenessEpoch: story.registry.node('b')!.livenessEpoch, term: 1 }),
    'the store is low on space': (node) => Object.assign(node, { availableBytes: 10 }),
  };

  /** Returns a leader in its first scan. */
  async function startScan(prepare?: (node: ScheduledNode) => unknown): Promise<ScheduledNode> {
    const node = new ScheduledNode();
    node.story.startNode('b');
    node.checkpoints = async () => ({ garbageEvents: 7 });
    node.workers.leaderChanged(true);
    await prepare?.(node);
    expect(await node.pass(INTERVAL_MS)).toBe(1);
    return node;
  }

  it('is skipped if nothing has changed, which counts as a success and leaves no record or job', async () => {
    const node = await startScan();
    await node.end(3);
    const { record } = node;
    for (const _ of [1, 2, 3]) expect(await node.pass(INTERVAL_MS)).toBe(1);
    const lastAt = new Date(node.clock.wallMs()).toISOString();
    expect(node.gc).toMatchObject({ skipped: { scans: 3, lastAt }, skippedTotal: 3 });
    expect(node.workers.status()?.[1]).toMatchObject({ lastSuccessAt: lastAt, stalled: false, failing: false });
    expect([node.record, node.jobs.list(10).length]).toEqual([record, 1]);
  });

  it.each(Object.entries(CHANGES))('runs after %s', async (_, change) => {
    const node = await startScan();
    await node.end(0);
    expect(await node.pass(INTERVAL_MS)).toBe(1);
    change(node);
    expect([await node.pass(INTERVAL_MS), node.gc.skipped]).toEqual([2, null]);
  });

  it.each(Object.entries(CHANGES))('runs after %s during the previous scan', async (_, change) => {
    const node = await startScan();
    change(node);
    await node.end(0);
    expect(await node.pass(INTERVAL_MS)).toBe(2);
  });

  it.each(Object.entries(UNKNOWNS))('runs as long as %s', async (_, prepare) => {
    const node = await startScan(prepare);
    await node.end(0);
    expect(await node.pass(INTERVAL_MS)).toBe(2);
  });

  it('runs after a failed scan', async () => {
    const node = await startScan();
    await node.end(0, FAILURE);
    expect(await node.pass(INTERVAL_MS)).toBe(2);
  });

  it('runs after a scan that has closely followed a change', async () => {
    const node = await startScan(({ clock, story }) => clock.setTimer(INTERVAL_MS - 1, () => story.startNode('b')));
    await node.end(0);
    expect(await node.pass(INTERVAL_MS)).toBe(2);
  });

  it('runs after a resumed scan', async () => {
    const node = await startScan();
    node.story.do({ type: 'advanceCollection', cycle: 1, position: { kind: 'page', cursor: 0 } });
    node.cycles[0]!.reject(new ArchipelagoError('timeout', 'the other process has ended'));
    await node.pass(0);
    expect(await node.pass(4000)).toBe(2);
    await node.end(0);
    expect(await node.pass(INTERVAL_MS)).toBe(3);
  });
});
