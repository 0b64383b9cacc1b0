/** When a node raises its cluster to the floor, against the real registry. */
import { expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, nextTurn, silentLog } from '../../../src/base/index.ts';
import { Floor } from '../../../src/cluster/membership/floor.ts';
import { guardedByFloor } from '../../../src/node/control/floor-guard.ts';
import { type Command, FLOOR_LEVEL } from '../../../src/registry/index.ts';
import { RegistryHarness } from '../../registry/harness.ts';

const start = (name: string, version: string) =>
  ({ type: 'startNode', name, peerId: `peer${name}`, controlAddresses: [], dataAddresses: [], version }) as const;

/** Starts n1 with the new version, in a cluster at level 1 whose members last ran `versions`. */
function startIn(versions: Record<string, string>, barrier = async () => undefined) {
  const [clock, harness] = [new ManualClock(), new RegistryHarness()];
  for (const [name, version] of Object.entries(versions)) harness.do(start(name, version));
  const proposed: string[] = [];
  const warnings: string[] = [];
  const propose = async (command: Command) => proposed.push(command.type) && harness.do(command);
  const log = { ...silentLog, warn: (_: object, message: string) => void warnings.push(message) };
  const floor = new Floor({ node: 'n1', registry: harness.registry, propose: propose as never, barrier, clock, log });
  const raised = vi.fn();
  const raise = () => void floor.raise(start('n1', '0.8.0')).then(raised);
  const pass = async (seconds: number) => {
    for (let step = 0; step < 10 * seconds; step++) {
      await nextTurn();
      clock.advance(100);
    }
  };
  return { harness, floor, proposed, warnings, raise, raised, pass };
}

it('registers its new version, raises the level, and logs that this is final', async () => {
  const { harness, proposed, warnings, raise, raised, pass } = startIn({ n1: '0.3.0', n2: '0.7.0' });
  raise();
  await pass(1);
  expect([harness.registry.level, proposed]).toEqual([FLOOR_LEVEL, ['startNode', 'raiseLevel']]);
  expect(raised).toHaveBeenCalledOnce();
  expect(warnings).toEqual([expect.stringMatching(/cannot be undone.*scrubs.*quotas/)]);
});

it('raises a new cluster before any member has registered, without a warning', async () => {
  const { harness, proposed, warnings, raise, pass } = startIn({});
  raise();
  await pass(1);
  expect([harness.registry.level, proposed, warnings]).toEqual([FLOOR_LEVEL, ['raiseLevel'], []]);
});

it('proposes nothing if it was only behind', async () => {
  const catchUp = async () => void node.harness.do({ type: 'raiseLevel', level: FLOOR_LEVEL });
  const node = startIn({ n1: '0.7.0' }, catchUp);
  node.raise();
  await node.pass(1);
  expect([node.proposed, node.raised.mock.calls.length]).toEqual([[], 1]);
});

it('waits for older members, names them every minute, and registers once for all its data processes', async () => {
  const { harness, floor, proposed, warnings, raise, raised, pass } = startIn({
    n1: '0.6.0',
    n2: '0.6.0',
    n3: '0.5.0',
  });
  const reached = vi.fn();
  void floor.whenReached().then(reached);
  raise();
  raise();
  await pass(61);
  expect(warnings).toEqual(Array(2).fill(expect.stringContaining('waits for n2 (0.6.0), n3 (0.5.0),')));
  harness.do(start('n2', '0.8.0'));
  await pass(1);
  expect(floor.wait).toContain('waits for n3 (0.5.0),');
  expect([proposed, raised.mock.calls, reached.mock.calls]).toEqual([['startNode'], [], []]);

  harness.do({ type: 'removeNode', name: 'n3', peerId: 'peern3', controlAddresses: [], force: false });
  await pass(1);
  expect([proposed, floor.wait]).toEqual([['startNode', 'raiseLevel'], null]);
  expect([raised.mock.calls.length, reached.mock.calls.length]).toEqual([2, 1]);
});

it('keeps waiting without a quorum', async () => {
  const barrier = vi.fn().mockRejectedValue(new ArchipelagoError('unavailable', 'no quorum'));
  const { proposed, raise, pass } = startIn({ n1: '0.7.0' }, barrier);
  raise();
  await pass(1);
  expect(proposed).toEqual([]);
  barrier.mockResolvedValue(undefined);
  await pass(1);
  expect(proposed).toEqual(['raiseLevel']);
});

it('refuses a request at once while a member blocks the raise, except for the exempt ones', async () => {
  const { floor } = startIn({ n1: '0.6.0', n2: '0.6.0' });
  const handlers = { create: vi.fn(), status: vi.fn() };
  const guarded = guardedByFloor(floor, handlers, ['status']);
  await expect(guarded.create()).rejects.toMatchObject({
    code: 'unavailable',
    message: expect.stringContaining('node n1 waits for n2 (0.6.0),'),
    hint: expect.stringContaining('cluster remove n2'),
  });
  guarded.status();
  expect([handlers.create.mock.calls, handlers.status.mock.calls]).toEqual([[], [[]]]);
});

it('delays a request until a raise that nothing blocks, but not for ever', async () => {
  const { harness, floor, raise, pass } = startIn({ n1: '0.6.0' });
  const guarded = guardedByFloor(floor, { level: () => harness.registry.level }, []);
  const early = Promise.allSettled([guarded.level()]);
  await pass(11);
  expect(await early).toMatchObject([{ reason: { code: 'unavailable' } }]);
  const late = guarded.level();
  raise();
  await pass(1);
  expect(await late).toBe(FLOOR_LEVEL);
});
