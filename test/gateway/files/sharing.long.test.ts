/** Sharing on the files page, in Chromium. */
import { expect, it } from 'vitest';
import { shareBrowser } from '../../e2e/support/browser.ts';
import { inspect } from '../../e2e/support/files-page.ts';
import { requireTools } from '../../support/tools.ts';
import { inspectFailure, press, see, snippetOf, submit } from './controls.ts';
import { startSite } from './site.ts';

const ODD = '<script>#?%2F\u202egpj.exe';

requireTools(['chromium'])('sharing on the files page', () => {
  const browser = shareBrowser();

  it('shares a folder with a person and a group, and warns before it exposes a hidden file', async () => {
    const site = await startSite();
    await site.cluster.addUser('third:admin');
    await site.store({ 'Trip/plan.txt': 'plan', [`Trip/${ODD}`]: 'odd' });
    const status = async (user: string, name = 'plan.txt', method = 'GET') =>
      (await site.requestAs(user)(method, `demo/box/Trip/${encodeURIComponent(name)}`)).status;
    const bob = await site.open(browser(), { user: 'other:bob', route: '#/shared-with-me' });
    await see(bob, 'Nothing is shared with you yet');
    await inspect(bob, 'with-me-empty');

    const page = await site.open(browser());
    await inspectFailure(site, page, 'by-me', () => page.getByRole('link', { name: 'Shared by me' }).press('Enter'));
    await see(page, 'No groups yet');
    await inspect(page, 'by-me-empty');
    await press(page, 'New group');
    await page.getByLabel('Name', { exact: true }).fill('Team');
    await submit(page, 'People', 'carl, third');
    await press(page, 'Edit team', 'Remove third');
    await see(page, 'Removed third.');
    await inspect(page, 'group');
    await press(page, 'Done');

    await page.goto(`${site.origin}/#/files/demo/box`);
    await press(page, 'Actions for Trip', 'Share…');
    await submit(page, 'Add people or groups', 'bob@example.org');
    await see(page, 'is not a sharing name');
    await inspect(page, 'share-error');
    await submit(page, 'Add people or groups', `${await snippetOf(bob, 'sharing name')}, team`);
    await press(page, 'Can view: team', 'Can edit', 'Create link');
    await see(page, 'Created the link.');
    await inspect(page, 'share');
    expect([
      await status('other:bob'),
      await status('other:bob', 'x', 'DELETE'),
      await status('demo:carl', 'x', 'DELETE'),
    ]).toEqual([200, 403, 404]);
    await press(page, 'Done');

    await page.goto(`${site.origin}/#/files/demo/box/Trip`);
    await press(page, /^Actions for <script>/, 'Share…');
    await see(page.getByRole('list', { name: 'Inherited access' }), 'other:bob');
    await inspect(page, 'share-inherited');
    await page.getByLabel('Keep the people of').press('Space');
    await submit(page, 'Add people or groups', 'carl');
    await press(page, 'Remove demo:carl');
    await see(page, 'Removed demo:carl.');
    expect(await page.locator('dialog :focus').count()).toBe(1);
    await press(page, 'Use the folder’s access…');
    await see(page, /opens .* to team \(can edit\), other:bob \(can view\) and anyone with the link/);
    await inspect(page, 'share-exposure');
    expect(await status('other:bob', ODD)).toBe(403);
    await press(page, 'Give them access');
    await see(page, 'Inherited from');
    expect(await status('other:bob', ODD)).toBe(200);
    await page.getByLabel('Keep the people of').press('Space');
    await submit(page, 'Add people or groups', 'third');
    await see(page, 'Shared with third.');
    await press(page, 'Done');

    await bob.reload();
    const [download] = await Promise.all([bob.waitForEvent('download'), press(bob, /^Download <script>/)]);
    expect(String(await (await download.createReadStream()).toArray())).toBe('odd');
    await inspect(bob, 'with-me');
    await bob.getByRole('link', { name: 'Trip', exact: true }).press('Enter');
    await see(bob, 'plan.txt');

    await page.getByRole('link', { name: 'Shared by me' }).press('Enter');
    await see(page, 'Link · Expires');
    await inspect(page, 'by-me');
    await press(page, 'Delete team', 'Delete');
    await see(page, 'No groups yet');
    expect(await status('demo:carl')).toBe(403);
  });

  it('removes a person from the shares inside a folder too', async () => {
    const site = await startSite();
    await site.store({ 'Trip/inner/a.txt': 'a' });
    for (const name of ['Trip/', 'Trip/inner/'])
      await site.request('POST', `box/${name}?update`, undefined, { 'x-object-sharing': 'read=other:bob,demo:carl' });
    const statuses = () =>
      Promise.all(
        ['other:bob', 'demo:carl'].map(
          async (user) => (await site.requestAs(user)('GET', 'demo/box/Trip/inner/a.txt')).status,
        ),
      );
    const page = await site.open(browser(), { route: '#/files/demo/box' });
    await press(page, 'Actions for Trip', 'Share…', 'Remove other:bob');
    await see(page, 'Removed other:bob.');
    await inspect(page, 'share-inner');
    expect(await statuses()).toEqual([403, 200]);
  });

  it('gives the visitor of a link a page, until the link expires or is removed', async () => {
    const site = await startSite();
    await site.store({
      'Trip/plan.txt': 'plan',
      'Trip/Photos/a.jpg': 'a',
      'Trip/beach.jpg': 'b'.repeat(9000),
      [`Trip/${ODD.repeat(9)}`]: '',
    });
    await site.request('POST', 'box/Trip?update', undefined, { 'x-object-public': 'folder; expires-after=1' });
    site.cluster.clock.advance(1000);
    const page = await site.open(browser(), { route: '#/shared-by-me' });
    await page.clock.setFixedTime(site.cluster.clock.wallMs());
    await press(page, 'Manage Trip', 'New link', 'Expires in 7 days');
    const link = await snippetOf(page, 'link');
    expect(new URL(link).origin).toBe(site.gatewayOrigin);

    const visitor = await browser().newPage();
    await visitor.goto(link);
    await see(visitor, 'This link expires on');
    const [download] = await Promise.all([
      visitor.waitForEvent('download'),
      visitor.getByLabel('Download plan.txt').press('Enter'),
    ]);
    expect(download.suggestedFilename()).toBe('plan.txt');
    // The sandbox of the page would stop axe.
    const unconfined = await (await browser().newContext({ bypassCSP: true })).newPage();
    await unconfined.setContent(await visitor.content());
    await inspect(unconfined, 'visitor');
    await press(page, 'Remove link');
    await see(page, 'Removed the link.');
    await visitor.reload();
    await see(visitor, 'This link does not work');
    await unconfined.setContent(await visitor.content());
    await inspect(unconfined, 'visitor-error');
  });
});
