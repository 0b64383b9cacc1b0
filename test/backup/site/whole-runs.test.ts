/** A kept run is whole, and a group returns from one instant. */
import { expect, it } from 'vitest';
import { removeWithParts } from '../../../src/backup/site/retention.ts';
import { listRuns } from '../../../src/backup/site/runs.ts';
import { history } from './history.ts';
import { at, idOf } from './support.ts';

it('keeps the backups of a kept run beyond an interrupted one, until that run expires', async () => {
  const { run, prune } = history();
  await run(1);
  await run(2, { stored: [1], isCut: true });
  expect(await prune({ keep: 1 }, true)).toEqual([1, 1, 2]);
  await run(3);
  expect(await prune({ keep: 2 })).toEqual([1, 1, 2, 3, 3]);
  await run(4);
  expect(await prune({ keep: 2 })).toEqual([3, 3, 4, 4]);
});

it.each([
  [false, [2, 1]],
  [true, [1, 1]],
])('keeps the backups on which a kept run falls back; grouped: %s', async (isGrouped, expected) => {
  const { run, prune, runs, restored } = history({ isGrouped });
  await run(1);
  await run(2, { stored: [1] });
  await run(3, { isCut: true });
  await run(4);
  await prune({ keep: 2 });
  expect([await runs(), await restored({ run: idOf(2) })]).toEqual([[2, 4], expected]);
});

it('keeps a removed volume for as long as a run that covers it', async () => {
  const { run, prune } = history();
  await run(1, { targetHour: 1 });
  await run(99, { covered: [1], stored: [], isCut: true });
  await run(100, { covered: [1] });
  expect(await prune({ keep: 2, keepRemovedDays: 1 })).toEqual([1, 1, 100]);
  await run(101, { covered: [1, 3], stored: [1] });
  expect(await prune({ keep: 2, keepRemovedDays: 1 })).toEqual([100, 101]);
});

it.each([
  ['two runs have seen its age', [1, 2, 30, 31], [1, 2, 30, 31], false],
  ['a common clock is ahead for one run', [1, 2, 3, 900], [1, 2, 3, 900], true],
  ["the node's clock stays ahead", [1, 2, 900, 901], [1, 2, 3, 4], true],
  ["the target's clock stays ahead", [1, 2, 3, 4], [1, 2, 900, 901], true],
  ['a common clock was behind at its last backup', [900, 2, 902, 903], [900, 2, 902, 903], true],
])('judges the last backup of a removed volume if %s', async (_, hours, targetHours, isKept) => {
  const { run, prune } = history();
  for (const [place, hour] of hours.entries())
    await run(hour, { covered: place < 2 ? [1, 2] : [1], targetHour: targetHours[place]! });
  expect((await prune({ keep: 1, keepRemovedDays: 1 })).includes(2)).toBe(isKept);
});

it('lists a run as incomplete once a backup of it is removed', async () => {
  const { site, context, run } = history();
  await run(1);
  await removeWithParts([(await site.contents()).backups['v1']!], context);
  expect((await listRuns(context)).runs).toMatchObject([{ isComplete: false, backups: 1 }]);
});

it('restores a group from its last common instant, until each member has a later backup of its own', async () => {
  const { site, run, backUp, restored } = history({ isGrouped: true });
  await run(1, { covered: [1, 2, 3] });
  await run(2, { covered: [1, 2, 3], stored: [1, 3], isCut: true });
  expect(await restored()).toEqual([1, 1, 2]);
  expect((await site.contents()).volumes[0]!.warnings).toEqual([expect.stringContaining('would split its group')]);
  await backUp(3, 1);
  expect(await restored()).toEqual([1, 1, 2]);
  await backUp(4, 2);
  expect(await restored()).toEqual([3, 4, 2]);
});

it('prefers the later backups of a schedule with other groups', async () => {
  const { run, backUp, restored } = history({ isGrouped: true });
  await run(1);
  const schedule = { id: 'other', name: 'other', run: at(2) };
  for (const id of [1, 2]) await backUp(2, id, { schedule, group: { id: `own${id}`, members: 1 } });
  expect(await restored()).toEqual([2, 2]);
});

it('reports a group without a common instant, but does not wait for a removed member', async () => {
  const { site, run } = history({ isGrouped: true });
  const split = async () => (await site.contents()).volumes.map(({ isSplit }) => isSplit);
  await run(1, { stored: [2] });
  await run(2, { stored: [1] });
  expect(await split()).toEqual([true, true]);
  await run(3, { covered: [1], stored: [], isCut: true });
  expect(await split()).toEqual([false]);
});

it('does not split group snapshots that were backed up without a schedule', async () => {
  const { backUp, restored } = history();
  for (const id of [1, 2]) await backUp(1, id, { group: { id: 'first', members: 2 } });
  await backUp(2, 1, { group: { id: 'second', members: 2 } });
  expect(await restored()).toEqual([1, 1]);
});

it('keeps and prefers the last good data, unless the damaged data is requested', async () => {
  const { run, prune, runs, restored, latest, latestGroup, errors } = history({ isGrouped: true });
  await run(1);
  await run(2, { damaged: 1 });
  expect([await latest(), await latest({ acceptLoss: true })]).toEqual([[1], [2]]);
  await run(3, { damaged: 2 });
  await prune({ keep: 1 });
  expect(errors).toEqual([expect.stringContaining("1 backup of damaged data; in 'v2'")]);
  expect(await runs()).toEqual([1, 3]);
  expect([...(await restored()), ...(await latestGroup())]).toEqual([1, 1, 1, 1]);
  for (const request of [{ run: idOf(3) }, { acceptLoss: true }]) expect(await restored(request)).toEqual([3, 3]);
});
