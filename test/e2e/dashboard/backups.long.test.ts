/** The Schedules and Backups pages, in Chromium. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { openDashboard, shareBrowser } from '../support/browser.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { expectPresentable, visit } from '../support/dashboard-pages.ts';
import { button, field, sees } from '../support/volume-pages.ts';

const HOSTILE = '<img src=x onerror=alert(1)>';

requireTools(['chromium'])('the Schedules and Backups pages', () => {
  const browser = shareBrowser();

  daemonTest('manage a backup schedule and its backups', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const { request } = cluster.admin('n1');
    const target = temporaryDirectory();
    await request('createVolume', { body: { name: HOSTILE, size: 1 << 20, labels: { tier: 'gold' } } });
    const page = await openDashboard(browser(), cluster, { route: '#/schedules' });
    const dialog = page.getByRole('dialog');
    const click = async (...names: (string | RegExp)[]) => {
      for (const name of names) await page.getByRole('button', { name, exact: true }).click();
    };
    const submit = async (action: string, fields: Record<string, string> = {}) => {
      for (const [label, value] of Object.entries(fields)) await dialog.getByLabel(label, { exact: true }).fill(value);
      await dialog.getByRole('button', { name: action, exact: true }).click();
    };
    const expectResult = async (text: string) => {
      await dialog.getByText(text, { exact: true }).waitFor();
      await submit('Close');
    };
    const expectBothWidths = async () => {
      await expectPresentable(page, 375, 'dark');
      await expectPresentable(page, 1440, 'light');
    };

    await click('Create schedule');
    await submit('Create', { Name: 'nightly', Label: 'tier=gold', 'Cron expression': '0 0 30 2 *' });
    await dialog.getByText('it matches no date').waitFor();
    await submit('Create', { 'Cron expression': '@yearly', 'Backup target': target });
    await click('Actions for nightly', 'Edit');
    await submit('Save', { Keep: '3' });
    await page.getByText('3 backups').waitFor();
    await click('Actions for nightly', 'Run now', 'Run');
    await page.getByText('OK, 1 volume').waitFor();

    await page.getByRole('link', { name: target }).click();
    await page.getByRole('table').getByText(HOSTILE).waitFor();
    await expectBothWidths();
    await click('Verify all');
    await expectResult('Verified');
    await click(/^Actions for backup/, 'Restore');
    await submit('Restore', { Name: 'copy' });
    await expectResult('Volume');
    await click(/^Actions for backup/, 'Remove');
    await submit('Remove');
    await expectResult('Freed');
    await page.getByText('No backups in this target').waitFor();
    await click('Create backup');
    await submit('Back up', { 'Volume or snapshot': 'copy' });
    await expectResult('Transferred');
    await page.getByRole('table').getByText('copy').waitFor();

    rmSync(target, { recursive: true });
    await visit(page, '#/schedules');
    await click('Actions for nightly', 'Run now', 'Run');
    await page.getByText('is missing or empty').waitFor();
    await expectBothWidths();
    await click('Actions for nightly', 'Remove');
    await submit('Remove');
    await page.getByText('No schedules yet').waitFor();
    expect(await request('listSchedules')).toEqual([]);
  });

  daemonTest('resume pruning after a recovery only on request', async () => {
    const cluster = await startCluster();
    const target = temporaryDirectory();
    const request = cluster.admin('n1').request;
    const labels = { tier: 'gold' };
    await request('createVolume', { body: { name: 'disk', size: 1 << 20, labels } });
    await request('createSchedule', { body: { name: 'nightly', labels, cron: '@monthly', keep: 1, target } });
    await cluster.json('schedule', 'run', 'nightly');
    await cluster.json('schedule', 'pause', 'nightly');
    await cluster.kill('n1', 'n2', 'n3');
    for (const lost of ['n2', 'n3']) rmSync(join(cluster.directory, lost), { recursive: true });
    await cluster.json('node', 'recover', '--config', join(cluster.directory, 'n1/node.toml'), '--i-accept-loss');
    await cluster.up();
    await cluster.json('gc', 'adopt');
    await cluster.json('backup', 'confirm');
    await cluster.json('schedule', 'resume', 'nightly');

    const page = await openDashboard(browser(), cluster, { route: '#/schedules' });
    const click = async (...names: string[]) => {
      for (const name of names) await button(page, name).click();
    };
    const backupsAfterRun = async (state: string) => {
      await click('Actions for nightly', 'Run now', 'Run');
      await page.getByRole('table').locator('.status', { hasText: state }).waitFor();
      return (await request('listBackups', { query: { target } })).backups;
    };
    await sees(page, 'Not pruning');
    await click('Actions for nightly', 'Edit');
    await field(page, 'Cron expression').fill('@yearly');
    await click('Save');
    expect(await backupsAfterRun('Failed')).toHaveLength(2);

    await click('Actions for nightly', 'Edit');
    await field(page, 'Keep').fill('2');
    await click('Save');
    await sees(page, /to change Keep/);
    await field(page, 'Keep').fill('1');
    await page.getByRole('checkbox', { name: 'Resume pruning' }).check();
    await click('Save');
    expect(await backupsAfterRun('OK, 1 volume')).toHaveLength(1);
  });
});
