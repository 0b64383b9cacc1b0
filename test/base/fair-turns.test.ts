/** Each task advances the clock by its cost, some microtasks after its turn has begun. */
import { expect, test } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ACTIVE_MS, BATCH, FairTurns, MAX_GROUP, SLICE_MS, TURN_MS } from '../../src/base/fair-turns.ts';
import { nextTurn } from '../../src/base/index.ts';
import { countsPerTurn } from '../support/turns.ts';

function prepare() {
  const clock = new ManualClock();
  const turns = new FairTurns(clock);
  const order: (string | null)[] = [];
  const task = async (tenant: string | null, costMs: number) => {
    await turns.next(tenant);
    for (let depth = 0; depth < 20; depth++) await null;
    clock.advance(costMs);
    order.push(tenant);
  };
  const tasks = (count: number, tenant: string, costMs: number) =>
    Promise.all(Array.from({ length: count }, () => task(tenant, costMs)));
  return { clock, turns, order, task, tasks };
}

test('a lone tenant gets whole iterations, and short ones while another is active', async () => {
  const { clock, order, task, tasks } = prepare();
  const mostPerTurn = async () => {
    await nextTurn();
    return Math.max(
      ...(await countsPerTurn(
        () => order.length,
        () => tasks(100, 'busy', SLICE_MS),
      )),
    );
  };
  await task(null, 0);
  expect(await mostPerTurn()).toBe(TURN_MS / SLICE_MS);
  await task('quiet', 0);
  expect(await mostPerTurn()).toBe(1);
  clock.advance(ACTIVE_MS);
  expect(await mostPerTurn()).toBe(TURN_MS / SLICE_MS);
});

test('light tasks start together, as a journal needs for one append', async () => {
  const { turns } = prepare();
  const batches: number[] = [];
  let pending = 0;
  const append = () => {
    batches.push(pending);
    pending = 0;
  };
  const record = (isLight: boolean) => turns.next('busy', isLight).then(() => pending++ || queueMicrotask(append));
  await Promise.all([...Array<boolean>(BATCH.alone + 3).fill(true), false, true].map(record));
  expect(batches).toEqual([BATCH.alone, 3, 1, 1]);
});

test('a new tenant passes the backlog of another', async () => {
  const { order, task, tasks } = prepare();
  const backlog = tasks(256, 'busy', 3);
  while (order.length < 20) await nextTurn();
  const before = order.length;
  await task('quiet', 1);
  expect(order.length - before).toBeLessThanOrEqual(2);
  await backlog;
});

test('busy tenants get equal time, whatever their tasks cost', async () => {
  const { order, tasks } = prepare();
  await Promise.all([tasks(50, 'expensive', 10), tasks(200, 'cheap', 1)]);
  expect(order.slice(0, 110).filter((tenant) => tenant === 'expensive')).toHaveLength(10);
});

test('an iteration does not grow with the number of tenants', async () => {
  const { order, task } = prepare();
  const start = () => Promise.all(Array.from({ length: 200 }, (_, at) => task(`tenant${at}`, 1)));
  expect(Math.max(...(await countsPerTurn(() => order.length, start)))).toBe(TURN_MS);
});

/** Returns the tenants whose light tasks have started together. */
async function groupsOf(turns: FairTurns, tenants: readonly string[], run: (tenant: string) => void = () => undefined) {
  const groups: string[][] = [];
  let pending: string[] = [];
  const record = async (tenant: string) => {
    await turns.next(tenant, tenant !== 'heavy');
    run(tenant);
    if (pending.push(tenant) > 1) return;
    await null;
    groups.push(pending);
    pending = [];
  };
  await Promise.all(tenants.map(record));
  return groups;
}

test('only occasional tenants start together, in a limited number and in call order', async () => {
  const many = Array.from({ length: MAX_GROUP + 2 }, (_, at) => `tenant${at}`);
  expect(await groupsOf(prepare().turns, many)).toEqual([many.slice(0, MAX_GROUP), many.slice(MAX_GROUP)]);
  const mixed = await groupsOf(prepare().turns, ['a', 'b', 'busy', 'busy', 'c', 'heavy', 'd', 'e']);
  expect(mixed).toEqual([['a', 'b'], ['busy', 'busy'], ['c'], ['heavy'], ['d', 'e']]);
});

test('the tenants of a group are charged equal parts, and start alone afterwards', async () => {
  const { clock, turns } = prepare();
  const costs: Record<string, number> = { a: 0.1, b: 0.1, heavy: 0.15 };
  const order: string[] = [];
  const again: Promise<void>[] = [];
  const next = async (tenant: string) => {
    await turns.next(tenant, true);
    order.push(tenant);
    await null;
    order.push('end');
  };
  await groupsOf(turns, ['heavy', 'a', 'b'], (tenant) => {
    clock.advance(costs[tenant]!);
    again.push(next(tenant));
  });
  await Promise.all(again);
  expect(order).toEqual(['a', 'end', 'b', 'end', 'heavy', 'end']);
});
