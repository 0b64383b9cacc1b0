/** A schedule for the whole site, and small restores from its backups, in Chromium. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { openDashboard, shareBrowser } from '../support/browser.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { expectPresentable } from '../support/dashboard-pages.ts';
import { inspect } from '../support/files-page.ts';
import { objectAccount } from '../support/object-account.ts';
import { button, field, link, sees } from '../support/volume-pages.ts';

const CONTENT = new TextEncoder().encode('content');

requireTools(['chromium'])('the dashboard', () => {
  const browser = shareBrowser();

  daemonTest(
    'schedules a site backup, and restores a volume, a group, an object, a bucket and an account',
    async () => {
      const cluster = await startCluster({ nodes: 1 });
      const { request } = cluster.admin('n1');
      const target = temporaryDirectory();
      const keyFile = join(temporaryDirectory(), 'key');
      writeFileSync(keyFile, randomBytes(32), { mode: 0o600 });
      await cluster.json('backup', 'init', target, '--key-file', keyFile);
      for (const name of ['root', 'data'])
        await request('createVolume', { body: { name, size: 1 << 20, labels: { vm: 'one' } } });
      const account = await objectAccount(cluster);
      await account.status('PUT', 'box/a/b', CONTENT, { 'x-delete-after': '86400' });
      await account.status('POST', 'box', undefined, { 'x-container-read': '.r:*' });
      const page = await openDashboard(browser(), cluster, { route: '#/schedules' });
      page.setDefaultTimeout(90_000);
      const dialog = page.getByRole('dialog');
      const expectBothWidths = async () => {
        await expectPresentable(page, 375, 'dark');
        await expectPresentable(page, 1440, 'light');
      };
      const fill = async (fields: Record<string, string>) => {
        for (const [label, value] of Object.entries(fields)) await field(page, label).fill(value);
      };
      const act = async (item: string, confirmation = item) => {
        await button(page, 'Actions for site').click();
        await button(page, item).click();
        await button(dialog, confirmation).click();
      };

      await button(page, 'Create schedule').click();
      await field(page, 'Volumes').selectOption('all');
      await dialog.getByText('Backup options').click();
      await fill({ Name: 'site', 'Group by': 'vm', 'Cron expression': '@yearly', 'Time zone': 'Europe/Athens' });
      await fill({ Keep: '', 'Keep daily': '7', 'Keep monthly': '6', 'Backup target': target, Bandwidth: '20M' });
      await field(page, 'Key file').setInputFiles(keyFile);
      await expectBothWidths();
      await button(dialog, 'Create').click();
      await sees(page, '7 daily and 6 monthly backups');
      const settings = { all: true, encrypted: true, timeZone: 'Europe/Athens', bytesPerSecond: 20 << 20 };
      expect(await request('listSchedules')).toMatchObject([settings]);
      await act('Pause');
      await sees(page.getByRole('table'), 'Paused');
      await act('Resume');
      await act('Run now', 'Run');
      await sees(page, 'OK, 3 volumes');
      await button(page, 'Actions for site').click();
      await button(page, 'Details').click();
      await sees(dialog, 'about 7 years');
      await expectBothWidths();
      await button(dialog, 'Done').click();
      await link(page, target).click();

      const choose = async (scope: string, fields: Record<string, string>, option?: string) => {
        await button(page, 'Restore by name').click();
        await field(page, 'What to restore').selectOption(scope);
        await fill(fields);
        if (option !== undefined) await dialog.getByLabel(option).check();
      };
      const restore = async (result: RegExp, next = 'Close') => {
        await button(dialog, 'Restore').click();
        await dialog.getByText(/^(Download result|Failed)$/).waitFor();
        expect(await dialog.innerText()).toMatch(result);
        await button(dialog, next).click();
      };
      const labelsOf = async (name: string) => (await request('volumeInfo', { name })).labels;
      await choose('volume', { Volume: 'root', 'New name': 'copy' });
      await expectBothWidths();
      await restore(/Left out\s+labels/);
      expect(await labelsOf('copy')).toEqual({});
      await choose('group', { Volume: 'root' }, 'Restore labels');
      await restore(/root-restored/);
      expect(await labelsOf('data-restored')).toEqual({ vm: 'one' });
      await page.getByRole('row', { name: 'root' }).getByRole('button', { name: 'Actions' }).click();
      await button(page, 'Restore group').click();
      await fill({ Suffix: '-2' });
      await restore(/data-2/);

      await choose('object', { Account: 'demo', Bucket: 'box', Object: 'a/b', 'New name': 'a/c' });
      await expectBothWidths();
      await restore(/Restored\s+1 object/);
      expect(await account.read('box/a/c')).toEqual(CONTENT);
      const { authUrl } = await request('addUser', { body: { account: 'demo', user: 'second' } });
      const isPublic = async (bucket: string) => (await fetch(new URL(`/v1/AUTH_demo/${bucket}/a/b`, authUrl!))).ok;
      await choose('bucket', { Account: 'demo', Bucket: 'box', 'New name': 'private' });
      await restore(/Restored\s+1 bucket, 1 object/);
      await choose('bucket', { Account: 'demo', Bucket: 'box', 'New name': 'public' }, 'Restore keys');
      await restore(/wait for your confirmation/, 'Review');
      await sees(dialog, '/demo/public');
      await button(dialog, 'Resume').click();
      await sees(page, 'Resumed 0 schedules');
      expect([await isPublic('private'), await isPublic('public')]).toEqual([false, true]);

      await account.status('DELETE', 'box/a/b');
      await choose('account', { Account: 'demo' }, 'Only show');
      await restore(/Would restore\s+1 object/);
      expect(await account.status('GET', 'box/a/b')).toBe(404);
      await button(page, 'Runs').click();
      await sees(page, '3 of 3');
      await expectBothWidths();
      await page.getByLabel('Restore from run').click();
      await fill({ Account: 'demo' });
      await restore(/Restored\s+1 object/);
      expect(await account.read('box/a/b')).toEqual(CONTENT);
    },
  );

  daemonTest('lists the restored access that may have been revoked, and counts what it omits', async () => {
    const [source, cluster] = [await startCluster({ nodes: 1 }), await startCluster({ nodes: 1 })];
    const [target, keyFile] = [temporaryDirectory(), join(temporaryDirectory(), 'key')];
    writeFileSync(keyFile, randomBytes(32), { mode: 0o600 });
    await source.json('backup', 'init', target, '--key-file', keyFile);
    const account = await objectAccount(source);
    await account.status('POST', 'box', undefined, { 'x-container-read': '.r:*' });
    for (let count = 0; count < 24; count++)
      await account.status('PUT', `box/reports/quarter-${count}.pdf`, CONTENT, { 'x-object-public': 'true' });
    await source.json('backup', 'create', '--all', '--to', target, '--key-file', keyFile);
    // Only a restore that the node runs leaves its result in a job.
    await cluster.admin('n1').request('restoreSite', { body: { target, keyFile, all: true } });
    const page = await openDashboard(browser(), cluster, { route: '#/jobs' });
    await page.getByRole('row', { name: 'Restore from a site backup' }).getByRole('button').first().press('Enter');
    const list = page.getByRole('list', { name: 'Unconfirmed access' });
    await list.waitFor();
    await inspect(page, 'unconfirmed-access');
    const items = await list.getByRole('listitem').allInnerTexts();
    expect([...items.slice(0, 3), items.at(-1)]).toEqual([
      'demo:admin: key default',
      expect.stringMatching(/^\/demo\/box: /),
      expect.stringMatching(/^\/demo\/box\/reports\/quarter-/),
      '6 more. See the download.',
    ]);
  });
});
