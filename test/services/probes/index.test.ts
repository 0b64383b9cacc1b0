/** The state of the object index, at its owner and in the cluster status. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, nextTurn, silentLog } from '../../../src/base/index.ts';
import type { IndexCall } from '../../../src/cluster/protocol.ts';
import { IndexMonitor } from '../../../src/services/probes/index-monitor.ts';
import { objectIndexState } from '../../../src/services/probes/index-state.ts';

function setUp() {
  const clock = new ManualClock();
  const record = { id: 1, owner: { node: 'n1' } as object | null, labels: {} };
  const owner = {
    record,
    failingTasks: [],
    openError: null as Error | null,
    handle: async (): Promise<unknown> => null,
  };
  const propose = async ({ labels }: { labels: object }) => {
    record.labels = Object.fromEntries(Object.entries(labels).filter(([, value]) => value !== null));
  };
  const monitor = new IndexMonitor({ node: 'n1', owner, registry: { propose }, clock, log: silentLog } as never);
  const serve = async (name: IndexCall['name'], outcome: ArchipelagoError['code'] | 'stalls' | 'ok') => {
    owner.handle = async () => {
      if (outcome === 'stalls') await new Promise(() => undefined);
      else if (outcome !== 'ok') throw new ArchipelagoError(outcome, 'tenant/secret');
    };
    void Promise.allSettled([monitor.serve({ name, request: {} })]);
    await nextTurn();
  };
  const stateAfter = (samples: number) => {
    const objectIndex = Array.from({ length: samples }, () => monitor.sample()).at(-1);
    const probes = { objectIndex, dataProcess: { state: 'serving' } } as never;
    const view = objectIndexState(record as never, [{ name: 'n1', up: true, probes }], true);
    expect(JSON.stringify(view)).not.toContain('secret');
    return view.state;
  };
  return { clock, record, owner, monitor, serve, stateAfter };
}

it('notices a stalled change while reads succeed, but allows long work', async () => {
  const { record, serve, stateAfter } = setUp();
  await serve('giveUpGraves', 'stalls');
  await serve('look', 'ok');
  expect(stateAfter(100)).toBe('serving');
  await serve('once', 'stalls');
  expect(stateAfter(20)).toBe('serving');
  await serve('look', 'ok');
  expect(stateAfter(1)).toBe('hung');
  record.owner = null;
  expect(stateAfter(1)).toBe('no-owner');
});

it('reports recurring store errors, but neither one burst nor refusals', async () => {
  const { clock, serve, stateAfter } = setUp();
  for (const code of ['not-found', 'no-space', 'stale-epoch', 'timeout', 'io-error', 'io-error'] as const) {
    for (let count = 0; count < 5; count++) await serve('look', code);
    expect(stateAfter(1)).toBe('serving');
  }
  await serve('look', 'io-error');
  expect(stateAfter(1)).toBe('failing');
  clock.advance(20_000);
  expect(stateAfter(1)).toBe('serving');
});

it('retries a failed open without a client', () => {
  const { owner, stateAfter } = setUp();
  owner.openError = new ArchipelagoError('io-error', 'EIO');
  owner.handle = async () => {
    owner.openError = null;
  };
  expect(stateAfter(1)).toBe('failing');
  expect(stateAfter(5)).toBe('serving');
});

it('reports damage until a repair, even without an owner', async () => {
  const { record, monitor, serve, stateAfter } = setUp();
  await serve('look', 'corrupt');
  await serve('look', 'ok');
  record.owner = null;
  expect(stateAfter(100)).toBe('damaged');
  await monitor.checked({ ok: false, repaired: true } as never);
  expect(stateAfter(1)).toBe('idle');
  await monitor.checked({ ok: false, repaired: false } as never);
  expect(stateAfter(1)).toBe('damaged');
});

it('distinguishes an unused index, an old owner and a failed one', () => {
  const record = setUp().record as never;
  expect(objectIndexState(null, [], false).state).toBe('unused');
  expect(objectIndexState(record, [{ name: 'n1', up: true }], true).state).toBe('unknown');
  expect(objectIndexState(record, [{ name: 'n1', up: false }], true).state).toBe('hung');
  expect(objectIndexState(record, [{ name: 'n1', up: true }], false).state).toBe('no-owner');
});
