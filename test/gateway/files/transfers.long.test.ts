import { expect, it } from 'vitest';
import { shareBrowser } from '../../e2e/support/browser.ts';
import { inspect } from '../../e2e/support/files-page.ts';
import { writeLocalFiles } from '../../e2e/support/uploads.ts';
import { requireTools } from '../../support/tools.ts';
import { BOX, choose, press, transfer } from './browsing.ts';
import { see } from './controls.ts';
import { startSite } from './site.ts';

requireTools(['chromium'])('copies and moves of hidden files in the page', () => {
  const browser = shareBrowser();

  async function startTeam() {
    const site = await startSite();
    await site.store({ 'team/plan': '1', 'team/pay': '2', 'team/hr/list': '3', 'team/all/hr/menu': '4' });
    const share = (name: string, sharing: string) =>
      site.request('POST', `box/${name}?update`, '', { 'x-object-sharing': sharing });
    await share('team/', 'read=other');
    for (const name of ['team/pay', 'team/hr/']) await share(name, 'read=.none');
    const bob = site.requestAs('other:bob');
    const filesOf = async (bucket: string) => String((await bob('GET', bucket)).body ?? '').match(/.*[^/\n]$/gm) ?? [];
    return { site, share, bob, filesOf };
  }

  it('asks before a hidden file reaches another account', async () => {
    const { site, bob, filesOf } = await startTeam();
    await bob('PUT', 'other/inbox');
    await bob('PUT', 'other/inbox/in/', '');
    await bob('POST', 'other/inbox/in/?update', '', { 'x-object-sharing': 'write=demo' });
    const page = await site.open(browser(), { route: `${BOX}/team` });
    await choose(page, 'pay', 'Copy…');
    await page.getByRole('dialog').getByLabel('Account').selectOption('other');
    for (const name of ['inbox', 'in', 'Copy here']) await press(page, name);
    await see(page, 'It is hidden from people who can read “in” in the account other.');
    await inspect(page, 'transfer-other-account');
    expect(await filesOf('other/inbox')).toEqual([]);
    await press(page, 'Copy anyway');
    await see(page, 'Copied');
    expect(await filesOf('other/inbox')).toEqual(['in/pay']);
  });

  it('merges a hidden folder into a shared one', async () => {
    const { site, filesOf } = await startTeam();
    const page = await site.open(browser(), { route: `${BOX}/team` });
    await transfer(page, 'Move', 'hr', 'all');
    await see(page, 'This name is taken');
    await page.getByLabel('What should happen?').selectOption('replace');
    await inspect(page, 'transfer-merge');
    await press(page, 'Move');
    await see(page, 'Moved');
    expect(await site.names()).toContain('team/all/hr/list');
    expect(await filesOf('demo/box')).toEqual(['team/all/hr/menu', 'team/plan']);
  });

  it('offers no second name to the editor of one file', async () => {
    const { site, share } = await startTeam();
    await share('team/plan', 'write=other');
    const page = await site.open(browser(), { route: `${BOX}/team`, user: 'other:bob' });
    const chooser = page.waitForEvent('filechooser');
    await choose(page, 'plan', 'Upload new version…');
    await (await chooser).setFiles(writeLocalFiles({ plan: 'newer' })('plan'));
    await see(page, 'Replace 1 existing file?');
    await inspect(page, 'transfer-one-file');
    expect(await page.getByText('Keep both').count()).toBe(0);
  });
});
