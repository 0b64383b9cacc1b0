import { expect, it } from 'vitest';
import { listHeaders } from '../../../src/backup/history/list.ts';
import { appliedRunOf, departedOf, planFollowing, shortfallOf } from '../../../src/services/standby/follower/plan.ts';
import { history } from '../../backup/site/history.ts';
import { idOf } from '../../backup/site/support.ts';

/** Describes the standby after it has applied every group of the plan. */
async function follow({ context }: ReturnType<typeof history>) {
  const { headers, timeline, unreadable } = await listHeaders(context);
  const plan = (await planFollowing(headers, timeline, context))!;
  const states = plan.groups.flat().map(({ header }) => [header.volumeId, { snapshotId: Number(header.snapshotId) }]);
  const applied = appliedRunOf(plan, new Map(states as never))?.run;
  return {
    groups: plan.groups.map((group) => group.map(({ header }) => `${header.volume}@${Number(header.run)}`).join()),
    kept: [...plan.coveredIds].sort().join(),
    applied: Number(applied),
    problem: shortfallOf(plan, applied, unreadable)?.message,
  };
}

it('keeps a departed member of a group until a whole run lacks it', async () => {
  const target = history({ isGrouped: true });
  await target.run(1);
  await target.run(2, { covered: [1, 3], stored: [], isCut: true });
  expect(await follow(target)).toEqual({ groups: ['v1@1,v2@1'], kept: '1,2,3', applied: 1, problem: undefined });
  await target.run(3, { covered: [3] });
  expect(await follow(target)).toEqual({ groups: ['v3@3'], kept: '3', applied: 3, problem: undefined });
});

it('keeps all volumes after a run that covers none', async () => {
  const target = history();
  await target.run(1);
  await target.run(2, { covered: [] });
  expect(await follow(target)).toMatchObject({ kept: '1,2', applied: 1, problem: `run ${idOf(2)} covers no volumes` });
});

it('reports a finished run that lacks a volume', async () => {
  const target = history();
  await target.run(1);
  await target.run(2, { stored: [1] });
  const problem = `run ${idOf(2)} lacks a usable backup of some volumes`;
  expect(await follow(target)).toMatchObject({ groups: ['v1@2', 'v2@1'], applied: 1, problem });
});

it('names an unreadable manifest of the last run', async () => {
  const target = history();
  await target.run(1);
  await target.run(2);
  const { id } = (await listHeaders(target.context)).headers.findLast(({ volume }) => volume === 'v2')!;
  target.site.files.files.set(`manifests/${id}`, Buffer.from('damaged'));
  expect(await follow(target)).toMatchObject({ applied: 1, problem: expect.stringContaining(id) });
});

it('retires a departed volume during the first copy of another only when its data is not the last', async () => {
  const target = history();
  await target.run(1);
  await target.run(2, { covered: [1, 3] });
  const { headers, timeline } = await listHeaders(target.context);
  const plan = (await planFollowing(headers, timeline, target.context))!;
  const departed = (names: string[], unapplied: string[], run: number) => {
    const replicas = names.map((name, place) => [`${place + 1}`, { volumeId: `${place + 1}`, name, snapshotId: 0 }]);
    return departedOf(plan, new Map(replicas as never), new Set(unapplied), idOf(run));
  };
  expect(departed(['v1', 'v2'], ['3'], 1)).toEqual([]);
  expect(departed(['v1', 'v2', 'v3'], ['3'], 2)).toEqual(['2']);
  expect(departed(['v1', 'v2', 'v2'], ['4'], 1)).toEqual(['2']);
  expect(departed(['v1', 'v2', 'v2'], ['1'], 1)).toEqual([]);
});
