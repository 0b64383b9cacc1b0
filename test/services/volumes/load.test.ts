/** The sum of the nodes' load reports, with real counters and windows. `test/e2e/volumes/load.long.test.ts` has real nodes. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { nextTurn, pause, type VolumeId } from '../../../src/base/index.ts';
import type { ClusterAccess } from '../../../src/cluster/cluster-access.ts';
import { callDirectly } from '../../../src/cluster/fanout/relay.ts';
import { loadHandlers } from '../../../src/services/volumes/load.ts';
import { IO_WRITE, type LoadQuery } from '../../../src/volume/index.ts';
import { VolumeLoads } from '../../../src/volume/load/volume-loads.ts';
import { RegistryHarness } from '../../registry/harness.ts';

const TIMEOUT_MS = 1000;

function setUp() {
  const clock = new ManualClock();
  const harness = new RegistryHarness();
  const { registry } = harness;
  const nodes = new Map<string, VolumeLoads | 'hung'>(['a', 'b'].map((name) => [name, new VolumeLoads(clock)]));
  const calls: string[] = [];
  const call = async (node: string, _method: string, query: LoadQuery) => {
    calls.push(node);
    const loads = nodes.get(node)!;
    return loads === 'hung'
      ? pause(clock, TIMEOUT_MS).then(() => Promise.reject(new Error('no response')))
      : loads.windows.report(query);
  };
  const find = async (name: string) => registry.byName(name);
  const atNodes = (called: string[], method: 'load', parameters: () => LoadQuery) =>
    callDirectly({ call } as never, clock, {
      method,
      calls: called.map((node) => ({ node, parameters: parameters() })),
      timeoutMs: TIMEOUT_MS,
    });
  const access = {
    clock,
    registry,
    atNodes,
    reportedClients: async () => new Map(),
    find,
    members: () => [...nodes.keys()],
    now: () => '',
  };
  const handlers = loadHandlers(access as unknown as ClusterAccess);
  return {
    clock,
    harness,
    nodes,
    calls,
    handlers,
    load: (limit = 50) => handlers.clusterLoad({ query: { limit, sort: 'iops' } }),
    write(node: string, id: VolumeId, count: number, elapsedMs = 1) {
      const counters = (nodes.get(node) as VolumeLoads).attach(id);
      for (let done = 0; done < count; done++) counters.succeeded(IO_WRITE, 512, elapsedMs * 1000);
    },
    /** Runs `work` during the second that the pending requests wait for. */
    async during(work: () => void) {
      await nextTurn();
      work();
      clock.advance(1000);
    },
  };
}

it("sums a volume's clients on several nodes, and weights their latencies", async () => {
  const { harness, handlers, load, write, during } = setUp();
  const [shared, single] = [harness.create('shared').id, harness.create('single').id];
  const views = Promise.all([load(1), handlers.volumeLoad({ name: 'shared' })]);
  await during(() => {
    write('a', shared, 30, 1);
    write('b', shared, 10, 5);
    write('a', single, 35);
  });
  const [cluster, volume] = await views;
  const expected = { name: 'shared', clients: 2, writeIops: 40, writeLatencyMs: 2, p99Ms: expect.closeTo(5, 0) };
  expect(cluster).toMatchObject({ total: { writeIops: 75 }, volumes: [expected], missing: [], intervalMs: 1000 });
  expect(cluster.nodes.map(({ writeIops }) => writeIops)).toEqual([65, 10]);
  expect(volume).toMatchObject({ ...expected, nodes: [{ writeIops: 30 }, { writeIops: 10 }] });
});

it('serves concurrent observers with one round of requests, and later ones with a new round', async () => {
  const { clock, calls, load, during } = setUp();
  const views = Promise.all([load(5), load(50), load(50)]);
  await during(() => undefined);
  await views;
  await load();
  expect(calls).toEqual(['a', 'b', 'a', 'b']);
  clock.advance(1000);
  await load();
  expect(calls).toHaveLength(6);
});

it('reports a hung node and one that restarts as missing, without a further delay', async () => {
  const { clock, harness, nodes, load, write, during } = setUp();
  const { id } = harness.create('disk');
  nodes.set('c', 'hung');
  const view = load();
  await during(() => {
    write('a', id, 3);
    nodes.set('b', new VolumeLoads(clock));
  });
  expect(await view).toMatchObject({ total: { writeIops: 3 }, nodes: [{ name: 'a' }], missing: ['b', 'c'] });
});

it('shows the current name, and leaves out a volume that was removed during the window', async () => {
  const { harness, load, write, during } = setUp();
  const [kept, removed] = [harness.create('old').id, harness.create('removed')];
  const view = load();
  await during(() => {
    write('a', kept, 1);
    write('a', removed.id, 2);
    harness.do({ type: 'rename', id: kept, name: 'new' });
    harness.do({ type: 'remove', id: removed.id, epoch: removed.epoch });
  });
  expect((await view).volumes).toMatchObject([{ name: 'new', writeIops: 1 }]);
});
