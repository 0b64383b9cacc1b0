/** The order of runs and backups under wrong clocks. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { listBackups } from '../../../src/backup/history/list.ts';
import * as objects from '../../../src/backup/objects/restore.ts';
import * as contents from '../../../src/backup/site/contents.ts';
import { restoreSite } from '../../../src/backup/site/restore.ts';
import { selectBackup } from '../../../src/backup/volumes/selection.ts';
import { history } from './history.ts';
import { at, idOf, volume } from './support.ts';

const FUTURE = 1_000_000;

it.each(['new new new', 'old old old', 'old new old', 'new old new'])(
  'orders runs by versions %s',
  async (versions) => {
    const { site, run, runs, restored, latest, prune } = history();
    const isOld = versions.split(' ').map((version) => version === 'old');
    await run(FUTURE, { isOld: isOld[0]! });
    await run(5, { isOld: isOld[1]! });
    await run(1, { isOld: isOld[2]!, covered: [1, 3] });
    expect([await runs(), await restored(), await latest()]).toEqual([[FUTURE, 5, 1], [1, 1], [1]]);
    const { removedVolumes, warnings } = await site.contents();
    expect([removedVolumes, warnings[0]!.includes('in doubt')]).toEqual([1, isOld[2]]);
    for (const hour of [FUTURE, 5, 1])
      for (const request of [{ run: idOf(hour) }, { at: at(hour) }, { at: at(hour + 0.25) }, { at: at(hour + 1) }])
        expect(await restored(request)).toEqual([hour, hour]);
    await prune({ keep: 2 });
    expect(await runs()).toEqual([5, 1]);
  },
);

it('orders runs without volumes, and refuses to guess among those of an older version', async () => {
  const { site, run, runs } = history();
  for (const hour of [FUTURE, 5]) await run(hour, { covered: [], isOld: true });
  await expect(site.contents()).rejects.toThrow(`run ${idOf(FUTURE)} of ${at(FUTURE)} is dated in the future`);
  expect((await site.contents({ run: idOf(5) })).site?.view.id).toBe(idOf(5));
  for (const hour of [7, 6]) await run(hour, { covered: [] });
  expect(await runs()).toEqual([5, FUTURE, 7, 6]);
  expect((await site.contents()).site?.view.id).toBe(idOf(6));
});

it('lists the backup of an old snapshot last, but does not take it for the latest', async () => {
  const { context, backUp, latest, restored } = history();
  await backUp(FUTURE, 1);
  await backUp(2, 1);
  await backUp(3, 1, { snapshotId: '5', snapshotName: 'v1@old', snapshotAt: at(1) });
  expect((await listBackups(context)).backups.at(-1)!.snapshotName).toBe('v1@old');
  expect([await latest(), await restored(), await restored({ at: at(1) })]).toEqual([[2], [2], [3]]);
});

it('does not take a restored snapshot for the latest, although its id is', async () => {
  const { context, backUp, latest } = history();
  await backUp(2, 1);
  const backup = (await listBackups(context)).backups[0]!.id;
  const copy = { volume: 'v1', settings: volume(2, { restoredFrom: { clusterId: 'c', id: '1', backup } }) };
  await backUp(3, 2, { ...copy, snapshotName: 'v1@old', snapshotAt: at(1), isRestoredSnapshot: true });
  expect(await latest()).toEqual([2]);
  await backUp(4, 2, copy);
  expect(await latest()).toEqual([4]);
});

it.each([true, false])(
  'notices a restored snapshot that 0.5.0 has backed up; its part remains: %s',
  async (hasPart) => {
    const { context, backUp, latest } = history();
    // The dates differ by less than those of ordinary clocks may.
    const snapshot = { snapshotName: 'v1@old', snapshotAt: at(2.249), nextVolumeId: undefined };
    if (hasPart) await backUp(1, 1, { ...snapshot, part: 'snapshot' });
    await backUp(2, 1);
    const backup = (await listBackups(context)).backups[0]!.id;
    const settings = volume(2, { restoredFrom: { clusterId: 'c', id: '1', backup } });
    await backUp(3, 2, { ...snapshot, volume: 'v1', settings });
    const { warnings } = await selectBackup('latest:v1', {}, context);
    expect([await latest(), warnings]).toEqual(
      hasPart ? [[2], []] : [[3], [expect.stringMatching(/in doubt.*restored/)]],
    );
  },
);

it('selects a backup by its time without the fraction of a second', async () => {
  const { backUp, restored } = history();
  await backUp(1, 1);
  await backUp(2, 1, { snapshotAt: at(2).replace('.000', '.700') });
  await backUp(3, 1);
  expect(await restored({ at: at(2) })).toEqual([2]);
});

it('orders by dates what an older version has written around a rollback of its cluster', async () => {
  const { backUp, latest } = history();
  for (const [hour, snapshotId] of ['4', '5', '4'].entries())
    await backUp(hour + 5, 1, { snapshotId, nextVolumeId: undefined });
  expect(await latest()).toEqual([7]);
  await backUp(1, 1);
  expect(await latest()).toEqual([1]);
});

it('does not take an unreadable manifest for older than a run from the future', async () => {
  const { site, run, latest } = history();
  await run(FUTURE);
  site.files.files.set(`manifests/${idOf(9)}`, Buffer.from('damaged'));
  await expect(site.contents()).rejects.toThrow('may be the newest');
  await expect(latest()).rejects.toThrow('may be the latest');
});

it('still doubts an old run once its wrong date has passed', async () => {
  const { site, run } = history();
  await run(9, { covered: [], isOld: true, targetHour: 1 });
  await run(2, { covered: [], isOld: true, targetHour: 2 });
  await expect(site.contents()).rejects.toThrow('is dated in the future');
});

it.each([
  [1, ['demo:kid']],
  [3, []],
  [FUTURE, ['demo:kid']],
])('restores no share from hour %d to a user whose key may be newer', async (hour, replaced) => {
  const { site } = history();
  const accounts = [{ name: 'demo', accountId: idOf(1) }];
  await site.run(hour, { accounts, objects: { at: at(hour), parts: [], accounts } });
  const responses: Record<string, object> = {
    restoreAccounts: accounts,
    listUsers: [{ account: 'demo', user: 'kid', keyChangedAt: at(2) }],
  };
  const request = async (name: string) => responses[name] ?? { clusterId: 'c' };
  const restore = vi.spyOn(objects, 'restoreObjects').mockResolvedValue(null as never);
  onTestFinished(() => restore.mockRestore());
  await restoreSite({ path: '/demo/box', withAccess: true }, { ...site.context, client: { request } } as never);
  expect(restore.mock.lastCall![0].replacedUsers).toEqual(new Set(replaced));
});

it('restores the accounts before their data, and the keys after it', async () => {
  const { site } = history();
  const accounts = [{ name: 'demo', accountId: idOf(1) }];
  const secrets = { users: [{ account: 'demo', name: 'anna' }], tokens: [], tokenSecret: null };
  await site.run(1, { accounts, objects: { at: at(1), parts: [], accounts } });
  // A plain target stores no secrets.
  const stored = await site.contents();
  Object.assign(stored.site!.catalog, { secrets });
  vi.spyOn(contents, 'contentsOf').mockReturnValueOnce(stored);
  const steps: string[] = [];
  const responses: Record<string, object> = {
    restoreAccounts: accounts,
    listUsers: [],
    restoreUsers: [],
    restoreTokens: [],
    describeCopies: { accounts: [] },
    describeVolumes: [],
    updateOlderUsers: [],
    updateOlderTokens: [],
  };
  const request = async (name: string) => {
    if (/restore/i.test(name)) steps.push(name);
    return responses[name] ?? { clusterId: 'new', startedAt: at(2), settings: [] };
  };
  const restore = vi.spyOn(objects, 'restoreObjects').mockImplementation(async () => void steps.push('data') as never);
  onTestFinished(() => restore.mockRestore());
  await restoreSite({ all: true }, { ...site.context, client: { request } } as never);
  expect(steps.join()).toBe('beginSiteRestore,restoreAccounts,data,restoreUsers,restoreTokens,completeSiteRestore');
});
