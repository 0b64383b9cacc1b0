/** Real backup runs and restores on a simulated site, while a name passes from one volume to another. */
import { expect, it } from 'vitest';
import { SIZES } from '../../../chaos/sim/model/standby/images.ts';
import { runCommand } from '../../../chaos/sim/model/standby/jobs.ts';
import { standbyPlanOf, withSites } from '../../../chaos/sim/model/standby/scenario.ts';
import { SCHEDULE, type Site } from '../../../chaos/sim/model/standby/sites.ts';
import { addVolume, COVERED, createAs } from '../../../chaos/sim/model/standby/volumes.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { listBackups } from '../../../src/backup/history/list.ts';
import { restoreBackup } from '../../../src/backup/restore.ts';
import type { VolumeId } from '../../../src/base/index.ts';

/** The schedule keeps one run. It has backed up `db`, which is then renamed to `db-old`. */
async function setUp(site: Site) {
  const api: AdminRequest = (id, ...rest) => site.succeed(site.anyNode().admin.request(id, ...rest));
  const run = async () => {
    const { last } = site.schedule!;
    await site.cluster.time.pass(1000);
    await api('runSchedule', { name: SCHEDULE });
    await site.expectWithin(60, 'a run', () => site.schedule!.last !== last);
    return site.schedule!.last!;
  };
  await createAs(site, { name: 'db', size: SIZES[0]!, vm: 'one', share: 1 });
  const [original] = site.volumes.values();
  const body = { name: SCHEDULE, labels: COVERED, groupBy: 'vm', cron: '@yearly', keep: 1, target: '/memory' };
  await api('createSchedule', { body });
  await run();
  await api('renameVolume', { name: 'db', body: { name: 'db-old' } });
  const restore = async (id: string, name: string) => {
    const view = await site.succeed(runCommand(site, (context) => restoreBackup({ id, name }, context)));
    addVolume(site, Number(view.id) as VolumeId, original!.image);
    return view;
  };
  const names = async () => (await site.succeed(runCommand(site, listBackups))).backups.map(({ volume }) => volume);
  return { api, run, restore, names };
}

function itReuses(title: string, test: (setup: Awaited<ReturnType<typeof setUp>>) => Promise<void>): void {
  it(title, { timeout: 120_000 }, async () => {
    const { error } = await withSites(standbyPlanOf(1), async ({ primary }) => test(await setUp(primary)));
    if (error !== null) throw error;
  });
}

itReuses('keeps the backups of a name and fails, until its release', async ({ api, run, restore, names }) => {
  expect(await restore('latest:db', 'db-restored')).toMatchObject({ labels: {}, omitted: ['labels'] });
  await api('renameVolume', { name: 'db-restored', body: { name: 'db' } });
  await run();
  expect(await run()).toMatchObject({ succeeded: 1, pruned: 1, failures: [{ volume: 'db' }] });
  expect(await names()).toEqual(['db', 'db-old']);
  await api('releaseName', { name: SCHEDULE, body: { volume: 'db' } });
  expect((await run()).failures).toEqual([]);
  expect(await names()).toEqual(['db-old']);
});

itReuses('backs up a volume that was restored under the name', async ({ api, run, restore }) => {
  await api('removeVolume', { name: 'db-old' });
  const view = await restore('latest:db', 'db');
  expect(view).toMatchObject({ labels: { ...COVERED, vm: 'one' }, schedules: [SCHEDULE], warnings: [] });
  expect(await run()).toMatchObject({ succeeded: 1, failures: [] });
});

itReuses("passes the schedule to the restore of another name's backup", async ({ api, run, restore }) => {
  await api('updateSchedule', { name: SCHEDULE, body: { keep: 2 } });
  await run();
  expect((await restore('latest:db-old', 'db')).schedules).toEqual([SCHEDULE]);
  expect(await run()).toMatchObject({ succeeded: 2, failures: [] });
});
