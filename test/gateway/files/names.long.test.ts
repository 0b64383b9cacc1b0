/** The refusals of names on the files page, in Chromium. */
import { expect, it } from 'vitest';
import { shareBrowser } from '../../e2e/support/browser.ts';
import { inspect } from '../../e2e/support/files-page.ts';
import { requireTools } from '../../support/tools.ts';
import { press, see, submit } from './controls.ts';
import { startSite } from './site.ts';

requireTools(['chromium'])('the files page', () => {
  const browser = shareBrowser();

  it('refuses unknown and ambiguous names, and names no command for the last key', async () => {
    const site = await startSite();
    await site.cluster.addUser('Carl:admin');
    await site.store({ 'Trip/plan.txt': 'plan' });
    await site.request('POST', '', undefined, { 'x-account-group-crew': 'other' });
    const page = await site.open(browser(), { route: '#/files/demo/box' });
    await press(page, 'Actions for Trip', 'Share…');
    await submit(page, 'Add people or groups', 'karl');
    await see(page, /no account, member or group .karl/);
    await submit(page, 'Add people or groups', 'Carl');
    await see(page, /Write demo:carl for your user/);
    await inspect(page, 'names-share');
    await press(page, 'Done');

    await page.goto(`${site.origin}/#/settings`);
    await press(page, 'Add member');
    await submit(page, 'Name', 'crew');
    await see(page, /has a group .crew/);
    await inspect(page, 'names-member');
    await press(page, 'Cancel', 'Revoke default', 'Revoke');
    await see(page, /first create another one/i);
    expect(await page.locator('body').textContent()).not.toContain('archipelago key');
    await inspect(page, 'names-last-key');
  });
});
