/** The Trash page and protection in Chromium, on a real cluster. */
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { openDashboard, shareBrowser } from '../support/browser.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { expectPresentable, visit } from '../support/dashboard-pages.ts';
import { button, card, chooseFromMenu, field, heading, sees } from '../support/volume-pages.ts';

const HOSTILE = '<img src=x onerror=alert(1)>';

requireTools(['chromium'])('the dashboard', () => {
  const browser = shareBrowser();

  daemonTest('protects, removes, restores and purges volumes', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const { id } = await cluster.createVolume('disk', '10G');
    const page = await openDashboard(browser(), cluster, { route: '#/trash' });
    const dialog = page.getByRole('dialog');
    await button(page, 'Change retention').click();
    await field(page, 'Retention').selectOption('86400000');
    await button(dialog, 'Save').click();
    await sees(card(page, 'Status'), 'for later removals');

    await visit(page, `#/volumes/${id}`);
    await chooseFromMenu(page, 'Protect');
    await sees(page, /^Protected from removal$/);
    await chooseFromMenu(page, 'Remove');
    await sees(page, /'disk' is protected/);
    await chooseFromMenu(page, 'Unprotect');
    await sees(page, /no longer protected/);
    await chooseFromMenu(page, 'Remove');
    await sees(dialog, /to the trash/);
    await button(dialog, 'Remove').click();
    await heading(page, 'Volumes').waitFor();

    await visit(page, '#/trash');
    await cluster.createVolume('disk', '1M');
    for (const name of [HOSTILE, 'monday']) {
      await cluster.json('volume', 'snapshot', 'disk', name);
      await cluster.json('volume', 'rm', name);
    }
    await sees(card(page, 'Status'), /^3$/);
    await button(page, 'Measure').click();
    await sees(card(page, 'Status'), 'measured');
    await expectPresentable(page, 360, 'dark');
    await expectPresentable(page, 1280, 'light');

    await button(page, 'Restore disk').click();
    await button(dialog, 'Restore').click();
    await sees(dialog, /has the name 'disk'/);
    await field(page, 'Name').fill('old');
    await button(dialog, 'Restore').click();
    await sees(page, 'Restored volume old.');
    expect((await cluster.info('old')).id).toBe(id);
    await button(page, `Purge ${HOSTILE}`).click();
    await button(dialog, 'Purge').click();
    await sees(card(page, 'Status'), /^1$/);

    const admin = cluster.admin('n1');
    for (let count = 0; count < 200; count++) {
      await admin.request('createVolume', { body: { name: 'later', size: 512 } });
      await admin.request('removeVolume', { name: 'later' });
    }
    await button(page, 'Next').click();
    await expect.poll(() => page.locator('td.main .name').allInnerTexts(), { timeout: 30_000 }).toEqual(['monday']);
    await button(page, 'Empty trash').click();
    await dialog.getByRole('textbox').fill('empty');
    await button(dialog, 'Empty trash').click();
    await sees(page, 'The trash is empty');
  });
});
