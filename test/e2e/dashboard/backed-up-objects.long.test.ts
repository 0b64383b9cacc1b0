/** Browsing the objects of a backup and restoring them, in Chromium and with the CLI. */
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { openDashboard, shareBrowser } from '../support/browser.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { expectPresentable } from '../support/dashboard-pages.ts';
import { objectAccount } from '../support/object-account.ts';
import { button, field, sees } from '../support/volume-pages.ts';

const [OLD, NEW] = [new Uint8Array(1000).fill(1), new Uint8Array(2000).fill(2)];

requireTools(['chromium'])('the dashboard', () => {
  const browser = shareBrowser();

  daemonTest('browses an earlier run, and restores a folder and an old version', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const [target, account] = [temporaryDirectory(), await objectAccount(cluster)];
    const backUp = () => cluster.json<{ run: { id: string } }>('backup', 'create', '--all', '--to', target);
    const lost = ['2026 & ü/a.jpg', '2026 & ü/trip/b.jpg'];
    await account.status('POST', 'box', undefined, { 'x-versions-enabled': 'true' });
    const many = Array.from({ length: 101 }, (_, number) => `many/file-${100 + number}`);
    for (const name of [...lost, ...many, 'notes.txt']) await account.status('PUT', `box/${name}`, OLD);
    await account.status('PUT', 'box/notes.txt', NEW);
    const { run } = await backUp();
    for (const name of lost) await account.status('DELETE', `box/${name}`);
    await backUp();

    const page = await openDashboard(browser(), cluster, { route: `#/backups?target=${target}&view=runs` });
    page.setDefaultTimeout(90_000);
    const dialog = page.getByRole('dialog');
    const click = async (...names: string[]) => {
      for (const name of names) await button(page, name).click();
    };
    const restore = async (result: RegExp) => {
      await button(dialog, 'Restore').click();
      await dialog.getByText(/^(Download result|Failed)$/).waitFor();
      expect(await dialog.innerText()).toMatch(result);
      await button(dialog, 'Close').click();
    };
    await click(`Browse run ${run.id}`, 'demo', 'box');
    await page.getByLabel('Old versions').check();
    const oldVersion = page.getByRole('row', { name: 'Old version' });
    await oldVersion.waitFor();
    await expectPresentable(page, 375, 'dark');
    await expectPresentable(page, 1440, 'light');
    await click('Restore 2026 & ü/');
    await restore(/Restored\s+2 objects/);
    for (const name of lost) expect(await account.read(`box/${name}`)).toEqual(OLD);
    await oldVersion.getByRole('button').click();
    await field(page, 'New name').fill('notes-old.txt');
    await restore(/Restored\s+1 object/);
    expect([await account.read('box/notes-old.txt'), await account.read('box/notes.txt')]).toEqual([OLD, NEW]);

    await click('many/', 'Next');
    await sees(page, 'file-200');
    await page.getByLabel('Prefix').fill('file-15');
    await click('Find');
    await sees(page, 'file-159');
    expect(await page.getByRole('row').count()).toBe(11);

    await cluster.down();
    const list = (...args: string[]) =>
      cluster.json('backup', 'ls', 'object:/demo/box/2026', '--from', target, ...args);
    expect([await list(), await list('--run', run.id)]).toMatchObject([[], lost.map((name) => ({ name, size: 1000 }))]);
  });
});
