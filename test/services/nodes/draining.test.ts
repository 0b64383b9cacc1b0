/** Drains that need more than one request, and concurrent drains of several nodes. */
import { expect, test } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, type Clock, nextTurn, pause, silentLog } from '../../../src/base/index.ts';
import { drain, drainCompletely } from '../../../src/services/nodes/drain.ts';
import { Draining } from '../../../src/services/nodes/draining.ts';

/** Each handover takes two simulated seconds, so that one request moves only some of the volumes. */
function cluster(volumes: Readonly<Record<string, number>>) {
  let nowMs = 0;
  const clock: Clock = {
    nowMs: () => nowMs,
    wallMs: () => nowMs,
    setTimer(delayMs, fire) {
      // Only polls are that short.
      if (delayMs < 100) setImmediate(fire);
      return { cancel: () => undefined };
    },
  };
  const owned = new Map(
    Object.entries(volumes).map(([name, count]) => [
      name,
      Array.from({ length: count }, (_, place) => `${name}${place}`),
    ]),
  );
  const nodes = new Map<string, Draining>();
  const drained = new Set<string>();
  for (const name of owned.keys()) {
    const mine = owned.get(name) as string[];
    const request = async (method: string, message: { id: string; to: string }): Promise<unknown> => {
      if (method === 'owned') return mine.map((id) => ({ id, clients: 1 }));
      for (let turn = 0; turn < 10; turn++) await nextTurn();
      nowMs += 2000;
      mine.splice(mine.indexOf(message.id), 1);
      owned.get(message.to)?.push(message.id);
      return {};
    };
    const others = () => [...owned.keys()].filter((other) => other !== name);
    const stateOf = async (other: string) => {
      await nextTurn();
      return (nodes.get(other) as Draining).state;
    };
    nodes.set(
      name,
      new Draining({
        child: { request: request as never },
        others,
        stateOf,
        isDrained: () => drained.has(name),
        ownedCount: () => mine.length,
        clock,
        log: silentLog,
      }),
    );
  }
  const drainAll = (name: string) => {
    drained.add(name);
    return drainCompletely(async () => ({ node: name, ...(await (nodes.get(name) as Draining).drainBatch()) }));
  };
  return { owned, nodes, drainAll };
}

test('draining nodes hand all volumes to nodes that are not draining', async () => {
  const { owned, nodes, drainAll } = cluster({ a: 40, b: 40, c: 0 });
  expect(await Promise.all(['a', 'b'].map(drainAll))).toEqual(['a', 'b'].map((node) => ({ node, moved: 40 })));
  expect([...owned].map(([name, { length }]) => [name, length])).toEqual([
    ['a', 0],
    ['b', 0],
    ['c', 80],
  ]);
  expect(nodes.get('a')?.state).toBe('standby');
  expect(await drainAll('c')).toEqual({ node: 'c', moved: 80 });
});

test('a node passes on the volumes of a drain that had chosen it before its own drain', async () => {
  const { owned, drainAll } = cluster({ a: 4, b: 0, c: 0 });
  const first = drainAll('a');
  await nextTurn();
  await Promise.all([first, drainAll('b')]);
  expect([...owned.values()].map(({ length }) => length)).toEqual([0, 0, 4]);
});

test('two draining nodes without another target terminate', async () => {
  const { drainAll } = cluster({ a: 40, b: 40 });
  const drained = await Promise.allSettled(['a', 'b'].map(drainAll));
  expect(drained.some(({ status }) => status === 'rejected')).toBe(true);
});

test('every moved volume is counted', async () => {
  const clock = new ManualClock();
  let begun = 0;
  const request = async (method: string): Promise<unknown> => {
    if (method === 'owned') return Array.from({ length: 100 }, (_, id) => ({ id, clients: 1 }));
    begun++;
    return pause(clock, 4000);
  };
  const drained = drain({ child: { request: request as never }, targets: ['b'], last: false, clock, log: silentLog });
  for (let second = 0; second < 20; second++) {
    await nextTurn();
    clock.advance(1000);
  }
  expect(await drained).toEqual({ moved: begun, left: 100 - begun });
});

test.each([
  { isStillOwned: false, drained: { moved: 1, left: 0 } },
  { isStillOwned: true, drained: { moved: 0, left: 1 } },
])(
  'a handover that fails with stale-epoch counts as moved unless the volume is still owned: $isStillOwned',
  async ({ isStillOwned, drained }) => {
    let isOwned = true;
    const request = async (method: string): Promise<unknown> => {
      if (method === 'owned') return isOwned ? [{ id: 1, clients: 1 }] : [];
      isOwned = isStillOwned;
      throw new ArchipelagoError('stale-epoch', 'the volume is owned by another node');
    };
    expect(
      await drain({
        child: { request: request as never },
        targets: ['b'],
        last: false,
        clock: new ManualClock(),
        log: silentLog,
      }),
    ).toEqual(drained);
  },
);
