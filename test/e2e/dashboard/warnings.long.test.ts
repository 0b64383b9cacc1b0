/** The dashboard's warnings about backups, on a node whose store refuses the registry backup. */
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { beforeAll, expect } from 'vitest';
import { REGISTRY } from '../../../src/blocker/file/layout.ts';
import { requireTools } from '../../support/tools.ts';
import { expectAccessible, openDashboard, shareBrowser } from '../support/browser.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { button, checkbox, chooseFromMenu, field, sees } from '../support/volume-pages.ts';

const NO_ACCOUNT = { 'archipelago/account': null };

requireTools(['chromium'])('a warning in the dashboard', () => {
  const cluster = shareCluster({ nodes: 1, store: 'file' });
  const browser = shareBrowser();
  const admin = () => cluster().admin('n1');
  const open = (route: string) => openDashboard(browser(), cluster(), { route });
  const confirm = (page: Page, action: string) => button(page.getByRole('dialog'), action).click();
  const expectLasting = async (page: Page, text: RegExp) => {
    await page.locator('.toast').first().waitFor();
    expect(await page.locator('.toast.danger').allTextContents()).toEqual([expect.stringMatching(text)]);
  };
  const labelAll = async (page: Page, account: string) => {
    await checkbox(page, 'all').check();
    await button(page, 'Label').click();
    await field(page, 'Labels').fill(`archipelago/account=${account}`);
    await confirm(page, 'Label');
  };

  beforeAll(async () => {
    for (const name of ['disk', 'bulk-a', 'bulk-b']) await cluster().createVolume(name, '1M');
    // This waits for the registry backup, so that no write is in flight.
    await admin().request('labelVolume', { name: 'disk', body: NO_ACCOUNT });
    const directory = join(cluster().directory, 'store', REGISTRY);
    renameSync(directory, join(cluster().directory, 'moved'));
    writeFileSync(directory, '');
  });

  daemonTest('is in the summary of a bulk action', async () => {
    const page = await open('#/volumes?search=bulk');
    await labelAll(page, 'first');
    await sees(page, '2 of 2 done.');
    expect(await page.locator('dialog .notice.warning').allTextContents()).toEqual([
      expect.stringMatching(/bulk-a and bulk-b.*would restore the access/),
    ]);
    await expectAccessible(page);
  });

  daemonTest('appears after the dialog of a bulk action was closed', async () => {
    const page = await open('#/volumes?search=bulk');
    const closed = Promise.withResolvers<void>();
    await page.route('**/labels', (route) => closed.promise.then(() => route.continue()));
    await labelAll(page, 'second');
    await confirm(page, 'Close');
    closed.resolve();
    await expectLasting(page, /bulk-a and bulk-b.*would restore the access/);
  });

  daemonTest('outlasts later successes', async () => {
    const page = await open(`#/volumes/${(await cluster().info('disk')).id}`);
    for (const number of [0, 1, 2, 3]) {
      await chooseFromMenu(page, 'Edit labels');
      await field(page, 'Labels').fill(`archipelago/account=demo\nedit=${number}`);
      await confirm(page, 'Save');
      await page.getByRole('dialog').waitFor({ state: 'hidden' });
      await sees(page, `edit=${number}`);
    }
    await expectLasting(page, /would restore the access/);
  });

  daemonTest('names the removed user', async () => {
    await admin().request('addUser', { body: { account: 'shop', user: 'anna' } });
    const page = await open('#/accounts');
    await button(page, 'Actions for shop:anna').click();
    await button(page, 'Remove').click();
    await confirm(page, 'Remove');
    await expectLasting(page, /shop:anna.*would restore the access/);
  });

  daemonTest('stays for a revoked token', async () => {
    await admin().request('createToken', { body: { name: 'anna', role: 'reader' } });
    const page = await open('#/tokens');
    await button(page, 'Revoke anna').click();
    await confirm(page, 'Revoke');
    await expectLasting(page, /anna.*may still contain it/);
  });

  daemonTest('stays for the protected snapshot of a backup', async () => {
    const target = join(cluster().directory, '../target');
    await cluster().json('backup', 'init', target);
    await cluster().json('backup', 'create', 'disk', '--to', target);
    const [snapshot] = await admin().request('listVolumes', { query: { search: '@archipelago-backup-' } });
    const page = await open(`#/volumes/${snapshot!.id}`);
    await chooseFromMenu(page, 'Protect');
    await expectLasting(page, /disk@.*Site backups omit/);
  });

  daemonTest('is in the details of a schedule that splits a group', async () => {
    const ownedBy = (account: string) => ({ vm: 'web', 'archipelago/account': account });
    const volumes = { root: ownedBy('demo'), foreign: ownedBy('other'), data: { vm: 'web' } };
    for (const [name, labels] of Object.entries(volumes))
      await admin().request('createVolume', { body: { name, size: 4096, labels } });
    await cluster().json(...'schedule create vms --all --group-by vm --cron @yearly --keep 1'.split(' '));
    const page = await open('#/schedules');
    await button(page, 'Actions for vms').click();
    await button(page, 'Details').click();
    await sees(page.locator('dialog .notice.warning'), "'vm': 'data'; run");
  });
});
