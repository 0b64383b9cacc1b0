/** Two sites with the commands of the guide: following, a drill, a disaster, the site restore and the failback. */
import { renameSync } from 'node:fs';
import { expect } from 'vitest';
import type { ScheduleView } from '../../../src/api/schedules.ts';
import type { Promotion, StandbyView } from '../../../src/api/standby.ts';
import type { Cleanup } from '../../../src/api/standby-cleanup.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { MIB } from '../support/backups.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { readSections, stepsOf } from '../support/guide.ts';
import { newTarget, startSite, statesOf } from '../support/site.ts';

const GUIDE = readSections('docs/guides/standby.md');
const NAMES = ['db-data', 'db-log'];
const SOON = { timeout: 60_000, interval: 250 };

daemonTest('follows, is promoted without its target, and fails back without loss', async () => {
  const target = newTarget('encrypted');
  const [primary, standby] = await Promise.all([startSite(target), startSite(target)]);
  type Site = typeof primary;
  let printedRun = '';
  /** Calls `after` with each command and its result. The cron expression never matches, so only the test starts runs. */
  async function type(section: string, after?: (command: string, result: never) => unknown) {
    for (const { host, command } of stepsOf(section, GUIDE)) {
      const line = command.replace('/mnt/backup/site', target.target).replace('/etc/backup.key', target.keyFile!);
      const words = line
        .replace('*/5 * * * *', '0 0 1 1 *')
        .replace(/(?<=--run )\w+/, printedRun)
        .match(/'[^']*'|[^\s\\]+/g)!
        .slice(1);
      const result = await (host === 1 ? primary : standby).cluster.json(
        ...words.map((word) => word.replaceAll("'", '')),
      );
      if (command.includes('schedule run')) printedRun = (result as ScheduleView).lastRun!.id!;
      await after?.(command, result as never);
    }
  }
  const hashes = (site: Site, suffix = '') => Promise.all(NAMES.map((name) => site.hash(name + suffix)));
  const change = (site: Site, offset: number) => Promise.all(NAMES.map((name) => site.write(name, offset, 4096)));
  const replicas = async (site: Site) => (await site.api('listVolumes', { query: { search: '@standby-' } })).length;

  await primary.addTenant('anna');
  for (const name of NAMES) await primary.fill(name, { account: 'anna' });
  await primary.api('limitVolume', { name: 'db-data', body: { iops: 50_000 } });
  await primary.api('labelVolume', { name: 'db-log', body: { 'ganeti.volume': 'disk1' } });
  await primary.backUp();
  await type('Set up');
  expect(await standby.findings()).not.toContain('standby-lagging');

  await change(primary, MIB);
  await primary.cluster.json('schedule', 'run', 'mirror');
  const applied = await hashes(primary);
  const lastRun = (await primary.cluster.json<{ id: string }[]>('backup', 'runs', ...primary.from)).at(-1)!.id;
  await expect
    .poll(() => standby.api('standbyStatus'), SOON)
    .toMatchObject({ appliedRun: lastRun, lagSeconds: expect.any(Number) });
  await expect.poll(() => replicas(standby), SOON).toBe(2);
  await type(
    'Run a drill',
    async (command) => command.includes('standby') && expect(await hashes(standby, '-drill')).toEqual(applied),
  );

  await change(primary, 2 * MIB);
  const diverged = await hashes(primary);
  const lostGuest = await NbdClient.connect(primary.cluster.uri('db-log', 'n1'));
  await primary.cluster.killAll();
  await lostGuest.close();
  renameSync(target.target, `${target.target}-away`);
  await type('Take over after a disaster', async (command, result: Promotion) => {
    if (!command.includes('promote')) return;
    expect(result).toMatchObject({
      ok: true,
      appliedRun: lastRun,
      warnings: [expect.stringContaining('newer backups')],
    });
    expect(await hashes(standby)).toEqual(applied);
    expect(await standby.api('standbyStatus')).toMatchObject({
      promotion: { recorded: false, volumesWithoutBackup: 2 },
    });
    expect(await standby.findings()).toContain('promotion-unfinished');
    await change(standby, 3 * MIB);
    renameSync(`${target.target}-away`, target.target);
    expect(await standby.cluster.json('backup', 'create', 'db-data', '--to', ...standby.from.slice(1))).toMatchObject({
      readBytes: 4096,
    });
  });
  await expect.poll(standby.findings, SOON).not.toContain('promotion-unfinished');
  await expect.poll(() => replicas(standby), SOON).toBe(0);
  expect(await standby.api('volumeInfo', { name: 'db-data' })).toMatchObject({
    limits: { iops: 50_000 },
    labels: { vm: 'db', 'archipelago/account': 'anna' },
  });
  const restore = await standby.restore('--all');
  expect([restore.ok, statesOf(restore)]).toMatchObject([true, { 'db-data': 'present', 'anna:admin': 'restored' }]);

  await primary.cluster.up();
  expect(await primary.cluster.cli(['schedule', 'run', 'mirror'])).toMatchObject({ status: 1 });
  expect(await primary.findings()).toContain('schedule-superseded');
  await expect(primary.api('resumeSchedule', { name: 'mirror' })).rejects.toMatchObject({ code: 'conflict' });
  await type('Fail back', (_, view: StandbyView) => expect(view).toMatchObject({ state: 'following', problem: null }));
  // The superseded schedule needs attention only while one of its volumes has a client.
  const guest = await NbdClient.connect(primary.cluster.uri('db-data', 'n1'));
  await expect.poll(primary.findings, SOON).toContain('schedule-superseded');
  await guest.close();
  await expect.poll(primary.findings, SOON).not.toContain('schedule-superseded');
  // The lost guest ran in this process, so the node still expects it to reconnect, and reserves its name.
  for (const name of NAMES) await primary.cluster.json('volume', 'disconnect', name);

  await change(standby, 4 * MIB);
  const latest = await hashes(standby);
  await primary.api('createVolume', { body: { name: 'stray', size: MIB, labels: { site: 'mirror' } } });
  await type('Switch as planned', async (command, result: Promotion) => {
    if (!command.includes('promote')) return;
    expect(result).toMatchObject({ resumedSchedules: ['mirror'], warnings: [expect.stringMatching(/had: 'stray'$/)] });
    await primary.cluster.json('volume', 'rm', 'stray');
  });
  expect(await hashes(primary)).toEqual(latest);
  const old = await primary.api('listVolumes', { query: { search: '-replaced-', kind: 'volume' } });
  expect(await Promise.all(old.map(({ name }) => primary.hash(name)))).toEqual(diverged);
  expect(await primary.api('listVolumes', { query: { label: 'ganeti.volume=disk1' } })).toMatchObject([
    { name: 'db-log' },
  ]);
  expect(await primary.cluster.json('schedule', 'run', 'mirror')).toMatchObject({
    lastRun: { ok: true, succeeded: 2 },
  });
  await expect.poll(primary.findings, SOON).not.toContain('promotion-unfinished');
  expect(await standby.cluster.json('standby', 'sync')).toMatchObject({ volumes: NAMES.map((name) => ({ name })) });

  const leftovers: string[] = [];
  await type('Clean up', (_, { items }: Cleanup) =>
    leftovers.push(...items.map((each) => `${each.origin} ${each.state}`)),
  );
  // The old volumes of the primary have diverged writes.
  expect(leftovers).toEqual(
    ['replaced spared', 'superseded planned', 'restored planned'].flatMap((each) => [each, each]),
  );

  // A repeated promotion must not resume a schedule that the other site has superseded since.
  await standby.cluster.json('standby', 'promote', '--yes');
  await expect.poll(() => standby.api('standbyStatus'), SOON).toMatchObject({ promotion: { recorded: true } });
  expect(await primary.cluster.cli(['schedule', 'run', 'mirror'])).toMatchObject({ status: 1 });
  expect(await primary.api('promoteStandby', { body: {} })).toMatchObject({ resumedSchedules: [] });
  expect(await primary.findings()).toContain('schedule-superseded');

  // A volume outside the schedule returns under its name in the other cluster.
  await primary.fill('single');
  await primary.cluster.json('backup', 'create', 'single', '--to', ...primary.from.slice(1));
  expect(await standby.restore('latest:single', 'single')).toMatchObject({ status: 0 });
  expect(await standby.hash('single')).toBe(await primary.hash('single'));
});
