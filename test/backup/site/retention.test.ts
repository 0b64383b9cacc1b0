/** The removal of runs and of their parts. */
import { expect, it } from 'vitest';
import { MemoryFiles, SteppedProcess } from '../../../chaos/fixtures/memory-target.ts';
import { listHeaders } from '../../../src/backup/history/list.ts';
import { withRestoreLease } from '../../../src/backup/restore-leases.ts';
import { partsOf } from '../../../src/backup/site/catalog.ts';
import { announceRun } from '../../../src/backup/site/inheritance.ts';
import { expiredCatalogs, removeWithParts } from '../../../src/backup/site/retention.ts';
import { contextOf } from '../support.ts';
import { at, catalogOf, fieldsOf, idOf, siteTarget } from './support.ts';

async function firstRun() {
  const site = siteTarget();
  const part = await site.store(1, 0, { part: 'objects' });
  const objects = { at: at(1), parts: [part], accounts: [] };
  await site.run(1, { objects });
  return Object.assign(site, { part, objects });
}

it('keeps a part until the last run that needs it is removed', async () => {
  const { context, files, run, store, has, part, objects } = await firstRun();
  const backup = await store(1, 1);
  await run(2, { objects });
  await expect(removeWithParts([part], context)).rejects.toMatchObject({ code: 'in-use' });
  await removeWithParts([idOf(1)], context);
  expect([has(backup), has(part)]).toEqual([false, true]);
  await removeWithParts([idOf(2)], context);
  expect([...files.files.keys()]).toEqual(['archipelago-backups.json']);
});

it('keeps the parts of a run in progress, and prunes those of no run', async () => {
  const { context, begin, store, has } = siteTarget();
  await begin(2);
  const parts = [await store(1, 0, { part: 'objects' }), await store(2, 0, { part: 'objects' })];
  await removeWithParts([], context);
  expect(parts.map(has)).toEqual([false, true]);
});

it('keeps all parts while a catalog is damaged', async () => {
  const { context, run, damage, has, part } = await firstRun();
  damage(await run(2));
  expect((await removeWithParts([idOf(1)], context)).warnings).toEqual([expect.stringContaining('is damaged')]);
  expect(has(part)).toBe(true);
  await removeWithParts([idOf(2)], context);
  expect(has(part)).toBe(false);
});

it('removes nothing of a run that is being restored', async () => {
  const { context, store } = await firstRun();
  const backup = await store(1, 1);
  await withRestoreLease(idOf(1), context, async () => {
    await expect(removeWithParts([backup], context)).rejects.toMatchObject({ code: 'in-use' });
    expect((await removeWithParts([idOf(1)], context, { skipsInUse: true })).removed).toEqual([]);
  });
});

it('lets neither unfinished, damaged nor failed runs displace a good one', async () => {
  const { context, run, begin } = siteTarget();
  await run(1);
  await run(2);
  await begin(3);
  await run(4, {}, { objects: null, isComplete: false });
  const damaged = await run(5);
  await begin(6);
  const { headers } = await listHeaders(context);
  const expired = (scheduleId: string, ...ids: string[]) => {
    const catalogs = expiredCatalogs(
      headers,
      { scheduleId, startedAt: at(6) },
      (starts) => new Set(starts.slice(-1)),
      new Set(ids),
    );
    return [...new Set(headers.filter(({ id }) => catalogs.includes(id)).map((header) => Number(header.run)))];
  };
  expect([expired('all'), expired('all', damaged), expired('other')]).toEqual([[1, 2, 3, 4], [1, 3], []]);
});

it('never deletes a part that a run inherits, wherever the removal pauses', async () => {
  const { files, context } = await firstRun();
  const { headers } = await listHeaders(context);
  const outcomes = new Set<number>();
  for (let requests = 0, isDone = false; !isDone; requests++) {
    const { files: copy, has } = siteTarget(new MemoryFiles(files.files));
    let inherited: string[] = [];
    const run = new SteppedProcess(copy, async (target) => {
      inherited = partsOf((await announceRun(catalogOf(2), fieldsOf(2), headers, contextOf(target))).catalog);
    });
    // The run has read the old catalog, and has not announced its own.
    while (![...copy.files.keys()].some((key) => key.startsWith('running/'))) await run.advance(1);
    const removal = new SteppedProcess(copy, (target) => removeWithParts([idOf(1)], contextOf(target)));
    await removal.advance(requests);
    ({ isDone } = removal);
    await run.advance();
    await removal.advance();
    expect(inherited.filter(has)).toEqual(inherited);
    outcomes.add(inherited.length);
  }
  expect(outcomes).toEqual(new Set([0, 1]));
});
