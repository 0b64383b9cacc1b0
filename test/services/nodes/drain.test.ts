/** The choice of target nodes during a drain. */
import { expect, test } from 'vitest';
import { ArchipelagoError, silentLog } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { drain, drainCompletely } from '../../../src/services/nodes/drain.ts';

type Call = readonly [type: string, id: number, to?: string];

/** Drains volumes 1 to `count`, each with one client. `refuse` returns a target's error for a handover. */
async function drained(count: number, targets: readonly string[], refuse: (to: string) => ArchipelagoError | null) {
  const calls: Call[] = [];
  const request = async (type: string, message: { id: number; to?: string }): Promise<unknown> => {
    if (type === 'owned') return Array.from({ length: count }, (_, place) => ({ id: place + 1, clients: 1 }));
    calls.push(message.to === undefined ? [type, message.id] : [type, message.id, message.to]);
    const refusal = message.to === undefined ? null : refuse(message.to);
    if (refusal !== null) throw refusal;
    return {};
  };
  const { moved, left } = await drain({
    child: { request: request as never },
    targets,
    last: false,
    clock: systemClock,
    log: silentLog,
  });
  return { moved, left, calls };
}

test('offers a volume to the next target if one refuses it', async () => {
  const { moved, calls } = await drained(4, ['b', 'c'], (to) =>
    to === 'b' ? new ArchipelagoError('unavailable', 'no') : null,
  );
  expect(moved).toBe(4);
  expect(
    calls
      .filter(([, , to]) => to === 'c')
      .map(([, id]) => id)
      .sort(),
  ).toEqual([1, 2, 3, 4]);
});

test('keeps a volume after every target has refused it once', async () => {
  const { moved, left, calls } = await drained(1, ['b', 'c'], () => new ArchipelagoError('unavailable', 'no'));
  expect([moved, left]).toEqual([0, 1]);
  expect(calls).toEqual([
    ['handOver', 1, 'b'],
    ['handOver', 1, 'c'],
  ]);
});

test('does not retry a handover whose outcome is unknown', async () => {
  const { moved, left, calls } = await drained(1, ['b', 'c'], () => new ArchipelagoError('timeout', 'unknown'));
  expect([moved, left]).toEqual([0, 1]);
  expect(calls).toEqual([['handOver', 1, 'b']]);
});

test('repeats the drain request while volumes move', async () => {
  const responses = [
    { moved: 3, left: 5 },
    { moved: 4, left: 1 },
    { moved: 1, left: 0 },
  ];
  expect(await drainCompletely(async () => ({ node: 'a', ...responses.shift()! }))).toEqual({ node: 'a', moved: 8 });
});

test('reports how many volumes are left, and how many have moved', async () => {
  const responses = [
    { moved: 3, left: 2 },
    { moved: 0, left: 2 },
  ];
  await expect(drainCompletely(async () => ({ node: 'a', ...responses.shift()! }))).rejects.toMatchObject({
    code: 'unavailable',
    message: 'node a still has 2 volumes; 3 were moved',
  });
});
