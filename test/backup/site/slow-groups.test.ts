/** What the target holds while a volume's backup, or a sweep, outlasts its run. */
import { expect, it, vi } from 'vitest';
import type { AdminClient } from '../../../src/api/client/client.ts';
import { readCatalog } from '../../../src/backup/site/catalog.ts';
import { removeWithParts } from '../../../src/backup/site/retention.ts';
import { finishRun } from '../../../src/backup/site/run.ts';
import { listRuns } from '../../../src/backup/site/runs.ts';
import { DAMAGED } from '../../../src/backup/target/format.ts';
import { maintain } from '../../../src/services/schedules/backups/maintenance.ts';
import type { WorkerContext } from '../../../src/services/schedules/backups/methods.ts';
import { backUp, imageOf } from '../support.ts';
import { history } from './history.ts';
import { at, catalogOf, fieldsOf, idOf, siteTarget, volume } from './support.ts';

it.each([
  ['a volume has left after its backup', ['2'], false],
  ['another busy volume has left, and its backup appears late', ['1', '2'], true],
])('counts more volumes than backups in a run that omits one, although %s', async (_, busyIds, isLate) => {
  const site = siteTarget();
  await site.begin(1, { volumes: [volume(1), volume(2)] }, { volumes: 2 });
  if (!isLate) await site.store(1, 1);
  const page = { volumes: [volume(2)], otherIds: [], next: null };
  const client = { request: async (name: string) => (name === 'describeSite' ? catalogOf(2) : page) };
  const request = { isWholeSite: false, schedule: null, id: idOf(1), busyIds };
  await finishRun(request, { ...site.context, client: client as unknown as AdminClient });
  if (isLate) await site.store(1, 1);
  const { runs } = await listRuns(site.context);
  expect(runs).toMatchObject([{ finishedAt: at(2), isComplete: false, backups: 1, volumes: 2, busyVolumes: 1 }]);
  const { runs: [run] = [] } = await site.contents();
  expect(await readCatalog(run!.catalogs.at(-1)!.id, site.context)).toMatchObject({ busyIds: ['2'] });
});

it('keeps the previous backup of a busy volume, and uses its late one after the end of that run', async () => {
  const target = history();
  await target.run(1);
  for (const hour of [2, 3, 4]) await target.run(hour, { stored: [1] });
  await target.prune({ keep: 1 });
  expect([await target.runs(), await target.restored()]).toEqual([
    [1, 4],
    [4, 1],
  ]);
  await target.backUp(2, 2, { run: idOf(2), schedule: fieldsOf(2).schedule });
  await target.run(5, { stored: [1] });
  await target.prune({ keep: 1 });
  expect(await target.restored({ run: idOf(5) })).toEqual([5, 2]);
  await target.run(6);
  expect(await target.prune({ keep: 1 })).toEqual([6, 6]);
});

it('removes only chunks in a sweep that a later run has overtaken', async () => {
  const target = history();
  const { context, site } = target;
  for (const hour of [1, 2]) await target.run(hour);
  const id = await backUp(context.target, imageOf(7));
  await removeWithParts([id], context, { keepsChunks: true });
  const call = { clusterId: 'c', schedule: { scheduleId: 'all', keep: 1, runningSince: at(2) } };
  const worker = { ...context, call, retentionFacts: async () => null } as unknown as WorkerContext;
  const result = await maintain({ share: null, isFull: false, keepsInterrupted: true }, worker);
  expect([result.pruned, result.freedBytes > 0, await target.runs()]).toEqual([0, true, [1, 2]]);
  // The retention of a sweep and that of the next run may choose the same backup.
  expect(await removeWithParts([id], site.context, { skipsInUse: true })).toMatchObject({ removed: [] });
});

it('reports no damage in a sweep whose own run is pruned during the verification', async () => {
  const target = history();
  const { context, site } = target;
  for (const hour of [1, 2]) await target.run(hour);
  const list = context.target.list.bind(context.target);
  // The verification lists the damage markers after the manifests, and before it reads them.
  vi.spyOn(context.target, 'list').mockImplementation(async function* (directory, prefix) {
    if (directory === DAMAGED) {
      vi.mocked(context.target.list).mockRestore();
      await target.run(3);
      await target.prune({ keep: 1 });
    }
    yield* list(directory, prefix);
  });
  const schedule = { scheduleId: 'all', runningSince: at(2) };
  const call = { clusterId: 'c', schedule, node: { name: 'n1' }, target: { location: '/t' } };
  const worker = { ...site.context, call, retentionFacts: async () => null } as unknown as WorkerContext;
  const result = await maintain({ share: { from: 0, to: 1 }, isFull: false, keepsInterrupted: true }, worker);
  expect([await target.runs(), result.errors, result.verification?.damagedBackups]).toEqual([[3], [], 0]);
});
