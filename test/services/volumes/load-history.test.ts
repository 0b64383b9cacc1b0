/** The last hour of I/O, from real counters to the view of the cluster. */
import { expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { gatherHistory } from '../../../src/services/volumes/load-history.ts';
import { HISTORY_STEP_MS, type HistoryQuery, IO_WRITE } from '../../../src/volume/index.ts';
import { MAX_STEP_VOLUMES } from '../../../src/volume/load/history.ts';
import { VolumeLoads } from '../../../src/volume/load/volume-loads.ts';
import { id } from '../../registry/harness.ts';

function setUp() {
  const clock = new ManualClock();
  /** Null stands for a node without the method. */
  const nodes = new Map<string, VolumeLoads | null>();
  const atNodes = async (names: string[], _method: string, query: () => HistoryQuery) =>
    names.map((name) => (nodes.get(name) ? { value: nodes.get(name)!.history.report(query()) } : { error: {} }));
  const cluster = { clock, members: () => [...nodes.keys()], atNodes: atNodes as never };
  const view = (volume?: number) => gatherHistory(cluster, volume === undefined ? undefined : id(volume));
  return {
    clock,
    nodes,
    view,
    iops: async (volume?: number) => (await view(volume)).samples.map(({ rates }) => rates?.writeIops ?? null),
    step: (count = 1) => clock.advance(count * HISTORY_STEP_MS),
    start(name: string) {
      const loads = new VolumeLoads(clock);
      loads.history.start();
      nodes.set(name, loads);
      return loads;
    },
  };
}

/** Counts the writes of one step. */
function write(loads: VolumeLoads, volume: number, iops: number, elapsedMs = 1): void {
  const counters = loads.attach(id(volume));
  for (let done = 0; done < 10 * iops; done++) counters.succeeded(IO_WRITE, 512, 1000 * elapsedMs);
}

it('sums the nodes, beside a live observer and with a volume that was removed', async () => {
  const { start, step, iops, view } = setUp();
  const [a, b] = [start('a'), start('b')];
  write(a, 1, 3);
  write(b, 1, 1, 5);
  write(b, 2, 2);
  b.windows.report({ id: id(1) });
  b.remove(id(2));
  step(2);
  expect([await iops(), await iops(1), await iops(3)].join(' ')).toBe('6,0 4,0 0,0');
  expect((await view(1)).samples[0]).toMatchObject({
    time: new Date(HISTORY_STEP_MS).toISOString(),
    rates: { writeLatencyMs: 2, p99Ms: expect.closeTo(5, 0) },
  });
});

it('never reports a period as idle that a restarted or an unresponsive node has not recorded', async () => {
  const { start, step, iops, view, nodes } = setUp();
  write(start('a'), 1, 3);
  write(start('b'), 1, 4);
  step(2);
  start('b');
  step();
  expect(await iops()).toEqual([3, null, 0]);
  nodes.set('silent', null);
  expect(await iops()).toEqual([3, null, null]);
  expect(await view()).toMatchObject({
    missing: ['silent'],
    samples: [2, 2, 1].map((missingNodes) => ({ missingNodes })),
  });
});

it('leaves a gap for a stall, and keeps the age of earlier samples', async () => {
  const { start, step, iops, clock } = setUp();
  write(start('a'), 1, 3);
  step();
  vi.spyOn(clock, 'nowMs').mockImplementation(() => clock.wallMs() + 2 * HISTORY_STEP_MS);
  step(2);
  expect(await iops()).toEqual([3, null, null, null, 0]);
});

it('leaves a gap for a volume that was not among the busiest', async () => {
  const { start, step, iops } = setUp();
  const a = start('a');
  for (let volume = 1; volume <= MAX_STEP_VOLUMES + 1; volume++) write(a, volume, volume === 1 ? 1 : 2);
  step();
  expect([await iops(1), await iops(2), await iops()]).toEqual([[null], [2], [2 * MAX_STEP_VOLUMES + 1]]);
});

it('keeps one hour, and reports it by the minute for 100 nodes', async () => {
  const { start, step, iops, nodes } = setUp();
  const a = start('a');
  step(400);
  write(a, 1, 6);
  step();
  expect(await iops()).toHaveLength(360);
  while (nodes.size < 100) nodes.set(`n${nodes.size}`, a);
  expect(await iops()).toEqual([...new Array(59).fill(0), 100]);
});
