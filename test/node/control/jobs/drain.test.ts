/** Which node is asked to take what a drained node owns. */
import { expect, test } from 'vitest';
import { ArchipelagoError, silentLog } from '../../../../src/base/index.ts';
import { systemClock } from '../../../../src/node/clock.ts';
import { drain, drainWhole } from '../../../../src/node/control/jobs/drain.ts';

type Asked = readonly [type: string, id: number, to?: string];

/**
 * Gives away volumes 1 to `count`, of which each has a client; `refuse` says what a node answers that is asked to take
 * one.
 */
async function drained(count: number, targets: readonly string[], refuse: (to: string) => ArchipelagoError | null) {
  const asked: Asked[] = [];
  const request = async (type: string, message: { id: number; to?: string }): Promise<unknown> => {
    if (type === 'owned') return Array.from({ length: count }, (_, place) => ({ id: place + 1, clients: 1 }));
    asked.push(message.to === undefined ? [type, message.id] : [type, message.id, message.to]);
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
  return { moved, left, asked };
}

test('what a node does not take, the next one is asked to take', async () => {
  const { moved, asked } = await drained(4, ['b', 'c'], (to) =>
    to === 'b' ? new ArchipelagoError('unavailable', 'no') : null,
  );
  expect(moved).toBe(4);
  expect(
    asked
      .filter(([, , to]) => to === 'c')
      .map(([, id]) => id)
      .sort(),
  ).toEqual([1, 2, 3, 4]);
});

test('a volume that nobody takes is left after each was asked once', async () => {
  const { moved, left, asked } = await drained(1, ['b', 'c'], () => new ArchipelagoError('unavailable', 'no'));
  expect([moved, left]).toEqual([0, 1]);
  expect(asked).toEqual([
    ['handOver', 1, 'b'],
    ['handOver', 1, 'c'],
  ]);
});

test('a handover whose outcome is unknown is not tried elsewhere', async () => {
  const { moved, left, asked } = await drained(1, ['b', 'c'], () => new ArchipelagoError('timeout', 'unknown'));
  expect([moved, left]).toEqual([0, 1]);
  expect(asked).toEqual([['handOver', 1, 'b']]);
});

test('a node is asked again as long as something moves', async () => {
  const answers = [
    { moved: 3, left: 5 },
    { moved: 4, left: 1 },
    { moved: 1, left: 0 },
  ];
  expect(await drainWhole(async () => ({ node: 'a', ...answers.shift()! }))).toEqual({ node: 'a', moved: 8 });
});

test('what is left in the end is told, with what has moved', async () => {
  const answers = [
    { moved: 3, left: 2 },
    { moved: 0, left: 2 },
  ];
  await expect(drainWhole(async () => ({ node: 'a', ...answers.shift()! }))).rejects.toMatchObject({
    code: 'unavailable',
    message: 'node a still has 2 volumes; 3 were moved',
  });
});
