/** Site restores in which several volumes, tenants or restores compete for one name. */
import { expect } from 'vitest';
import { createBackup } from '../../../src/backup/create/create.ts';
import { encodeManifest, readManifest } from '../../../src/backup/manifest.ts';
import { createSiteBackup } from '../../../src/backup/site/create.ts';
import { restoreSite } from '../../../src/backup/site/restore.ts';
import { backupsAt } from '../support/backups.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { statesOf } from '../support/site.ts';

const lostCluster = shareCluster({ nodes: 1, store: 'file' });
const nextCluster = shareCluster({ nodes: 1, store: 'file' });

function withNewTarget() {
  const lost = backupsAt(lostCluster().admin('n1'));
  const next = backupsAt(nextCluster().admin('n1'), lost.path);
  return {
    lost,
    next,
    backUp: (volume: string) => createBackup({ volume }, lost.context),
    remove: (name: string) => lost.api('removeVolume', { name, query: { permanent: true } }),
    restore: (dryRun = false) => restoreSite({ all: true, dryRun }, next.context),
  };
}

daemonTest('takes the name of the volume that `up` has created, unless that is in use or has data', async () => {
  const { lost, next, backUp, restore } = withNewTarget();
  const head = ({ withDisk }: typeof lost) => withDisk('first', (disk) => disk.read(0, 4096));
  await lost.write('first', 0, 4096);
  await backUp('first');
  expect(statesOf(await next.withDisk('first', () => restore()))).toEqual({ first: 'conflict' });
  await next.write('first', 0, 4096);
  expect(statesOf(await restore())).toEqual({ first: 'conflict' });
  const { size } = (await next.api('removeVolume', { name: 'first', query: { permanent: true } }))!;
  const { id } = await next.api('createVolume', { body: { name: 'first', size } });
  expect(statesOf(await restore(true))).toEqual({ first: 'planned' });
  expect(await next.api('volumeInfo', { name: 'first' })).toMatchObject({ id });
  const { volumes } = await restore();
  const { name } = await next.api('volumeInfo', { name: `id:${id}` });
  expect(volumes).toMatchObject([{ state: 'restored', warnings: [expect.stringContaining(`'${name}'`)] }]);
  expect(await head(next)).toEqual(await head(lost));
});

daemonTest('gives a reused name to its last volume', async () => {
  const { lost, next, backUp, remove, restore } = withNewTarget();
  await lost.fill('db');
  const older = await backUp('db');
  await remove('db');
  await lost.fill('db');
  await backUp('db');
  const { volumes } = await restore();
  expect(await next.hash('db')).toBe(await lost.hash('db'));
  expect(volumes).toContainEqual(expect.objectContaining({ state: 'conflict', backup: older.id }));
});

daemonTest('distinguishes the tenants of an account name without a catalog', async () => {
  const { lost, next, backUp, remove, restore } = withNewTarget();
  await lost.fill('earlier', { account: 'anna' });
  await backUp('earlier');
  await lost.api('purgeAccount', { account: 'anna', body: { resume: false } });
  await remove('earlier');
  await lost.fill('later', { account: 'anna' });
  await backUp('later');
  await restore();
  const query = { label: 'archipelago/account=anna', fields: 'name' };
  expect(await next.api('listVolumes', { query })).toEqual([{ name: 'later' }]);
  await next.api('labelVolume', { name: 'later', body: { 'archipelago/account': null } });
  expect((await restore()).volumes.flatMap(({ warnings }) => warnings)).toContain("it exists outside account 'anna'");
});

daemonTest('completes two restores that run at once', async () => {
  const { lost, next, restore } = withNewTarget();
  await lost.fill('base', { account: 'bert' });
  await lost.api('snapshotVolume', { name: 'base', body: { name: 'image' } });
  for (const name of ['vm1', 'vm2']) await lost.api('cloneSnapshot', { name: 'image', body: { name } });
  await lost.api('createSchedule', { body: { name: 'yearly', labels: { a: 'b' }, cron: '0 0 1 1 *', keep: 1 } });
  await createSiteBackup({}, lost.context);
  const results = (await Promise.all([restore(), restore()])).map(statesOf);
  for (const name of ['yearly', 'base', 'image', 'vm1', 'vm2'])
    expect.soft(results.map((states) => states[name]).sort(), name).toEqual(['present', 'restored']);
  expect(await next.api('volumeInfo', { name: 'vm2' })).toMatchObject({ origin: 'image' });
  expect(await next.hash('vm2')).toBe(await lost.hash('vm2'));
});

daemonTest('returns a backup that does not identify its tenant to an account only on request', async () => {
  const { lost, next, backUp, restore } = withNewTarget();
  const { target } = lost.context;
  await lost.fill('unidentified', { account: 'bert' });
  const { header, table } = (await readManifest(target, (await backUp('unidentified')).id))!;
  // Version 0.4.0 records no settings.
  await target.write(`manifests/${header.id}`, encodeManifest({ header: { ...header, settings: undefined }, table }));
  const labels = async () => (await next.api('volumeInfo', { name: 'unidentified' })).labels;
  await restore();
  expect(await labels()).toEqual({});
  await next.api('removeVolume', { name: 'unidentified', query: { permanent: true } });
  await restoreSite({ all: true, reuse: ['bert'] }, next.context);
  expect(await labels()).toEqual({ 'archipelago/account': 'bert' });
});
