/** The loss of a site, and its restore with the commands of the guide. */
import { expect } from 'vitest';
import { daemonTest } from '../support/daemon-test.ts';
import { stepsOf } from '../support/guide.ts';
import { newTarget, startSite } from '../support/site.ts';

daemonTest('restores a site with its keys, into a cluster that has users already', async () => {
  const target = newTarget('encrypted');
  const [lost, next] = await Promise.all([startSite(target), startSite(target)]);
  const [anna, newcomer] = await Promise.all([lost.addTenant('anna'), next.addTenant('newcomer')]);
  await lost.fill('base');
  await lost.api('snapshotVolume', { name: 'base', body: { name: 'image' } });
  await lost.api('cloneSnapshot', { name: 'image', body: { name: 'vm', account: 'anna' } });
  await lost.write('vm', 0, 4096);
  await lost.api('createSchedule', { body: { name: 'yearly', labels: { a: 'b' }, cron: '0 0 1 1 *', keep: 1 } });

  for (const { host, command } of stepsOf('Restore a site')) {
    if (command.endsWith('confirm')) {
      expect(await next.api('listSchedules')).toMatchObject([{ paused: true }]);
      await expect.poll(next.findings, { timeout: 30_000 }).toContain('restore-unconfirmed');
    }
    const line = command.replace('/mnt/backup/site', target.target).replace('/etc/backup.key', target.keyFile!);
    await (host === 1 ? lost : next).cluster.json(...line.split(' ').slice(1));
    if (command.endsWith('--dry-run')) expect(await next.api('listVolumes')).toMatchObject([{ name: 'first' }]);
  }

  expect(await next.api('listSchedules')).toMatchObject([{ paused: false }]);
  expect(await next.hash('vm')).toBe(await lost.hash('vm'));
  expect(await next.api('volumeInfo', { name: 'vm' })).toMatchObject({
    origin: 'image',
    labels: { 'archipelago/account': 'anna' },
  });
  const { authUrl } = newcomer.user;
  expect(await (await next.connect({ ...anna.user, authUrl })).read('anna-files', 'note')).toBe('of anna');
  expect(await newcomer.read('newcomer-files', 'note')).toBe('of newcomer');
  expect((await fetch(authUrl, { headers: { 'X-Auth-User': 'anna:admin', 'X-Auth-Key': anna.user.key } })).ok).toBe(
    true,
  );
  expect((await next.api('listJobs')).jobs).toContainEqual(
    expect.objectContaining({ kind: 'site-restore', state: 'done' }),
  );
});
