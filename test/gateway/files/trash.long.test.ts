/** The trash and the versions of a file, in Chromium. */
import { expect, it } from 'vitest';
import { shareBrowser } from '../../e2e/support/browser.ts';
import { inspect } from '../../e2e/support/files-page.ts';
import { requireTools } from '../../support/tools.ts';
import { inspectFailure, press, see, seeGone } from './controls.ts';
import { startSite } from './site.ts';

requireTools(['chromium'])('the trash of the files page', () => {
  const browser = shareBrowser();

  it.each([
    ['Restore and keep hidden', 403],
    ['Restore for more people', 200],
  ])('is turned on, restores files and folders, offers "%s", and is emptied', async (choice, status) => {
    const site = await startSite();
    const names = [
      '..',
      'Notes/a.txt',
      'Notes/deep/b.txt',
      'Team/salaries.ods',
      'draft.txt',
      'old.txt',
      `${'long '.repeat(150)}.txt`,
    ];
    await site.store(Object.fromEntries(names.map((name) => [name, name])));
    const page = await site.open(browser(), { route: '#/trash' });
    await see(page, 'No deleted files here');
    await inspect(page, 'trash-buckets');
    await inspectFailure(site, page, 'trash', () => page.getByLabel('Bucket', { exact: true }).selectOption('box'));
    await see(page, 'a deletion is final');
    await inspect(page, 'trash-empty');
    await press(page, 'Turn on', 'Save');
    await see(page, 'stay for 30 days');

    const share = (name: string, value: string) =>
      site.request('POST', `box/${name}?update`, undefined, { 'x-object-sharing': value });
    for (const name of names) {
      const [folder, rest] = name.split('/');
      const deletion = rest && { 'x-deletion-id': folder!, 'x-deletion-folder': folder! };
      await site.request('DELETE', `box/${encodeURIComponent(name)}`, undefined, deletion || {});
    }
    await share('Team', 'read=other');
    await page.reload();
    for (const name of ['..', 'Notes']) await page.getByLabel(`Select ${name}`).press('Space');
    await inspect(page, 'trash');
    await press(page, 'Restore selected');
    await seeGone(page.getByLabel('Select Notes'));
    await seeGone(page.getByLabel('Select ..'));
    await page.getByRole('link', { name: 'Team' }).press('Enter');
    await see(page, 'deleted together');
    await inspect(page, 'trash-deletion');
    await press(page, 'Restore salaries.ods');
    await see(page, 'More people could view');
    await inspect(page, 'trash-exposure');
    expect(await site.names()).toEqual(names.slice(0, 3));
    await press(page, choice);
    await see(page, 'No deleted files here');
    expect((await site.requestAs('other:bob')('GET', 'demo/box/Team/salaries.ods')).status).toBe(status);

    await page.goBack();
    await press(page, 'Change retention');
    await page.getByLabel('Keep deleted files').selectOption('7 days');
    await press(page, 'Save', 'Shorten');
    await see(page, 'stay for 7 days');
    await seeGone(page.getByRole('dialog'));
    await press(page, 'Delete old.txt forever', 'Delete forever');
    await seeGone(page.getByLabel('Select old.txt'));
    await press(page, 'Empty trash');
    await inspect(page, 'trash-confirm');
    await press(page, 'Delete forever');
    await see(page, 'No deleted files here');
    expect(await site.names()).toEqual(names.slice(0, 4));
  });

  it('pages through a large trash', async () => {
    const site = await startSite();
    const names = Array.from({ length: 1200 }, (_, index) => `f${1000 + index}`);
    await site.store(Object.fromEntries(names.map((name) => [name, ''])));
    await site.request('POST', 'box?trash=set&retention=3600');
    for (const name of names) await site.request('DELETE', `box/${name}`);
    const page = await site.open(browser(), { route: '#/trash?bucket=box' });
    await see(page, 'f2199');
    await press(page, 'Next');
    await seeGone(page.getByText('f2199'));
  });

  it('has the deletions of all buckets, keeps both files of a name, and returns a folder to an earlier time', async () => {
    const site = await startSite();
    for (const bucket of ['box', 'photos']) {
      await site.store({ 'Plans/budget.ods': 'good', 'Plans/notes.txt': 'first' }, bucket);
      await site.request('POST', `${bucket}?trash=set&retention=2592000`);
      await site.request('DELETE', `${bucket}/Plans/notes.txt`);
      site.cluster.clock.advance(10);
    }
    await site.store({ 'Plans/notes.txt': 'second' });
    const page = await site.open(browser(), { route: '#/trash' });
    await see(page, 'in box/Plans');
    expect(await page.locator('.entry-names > :last-child').allTextContents()).toEqual([
      'in photos/Plans',
      'in box/Plans',
    ]);
    await inspect(page, 'trash-all');
    await press(page.getByRole('row', { name: 'in box/Plans' }), 'Restore notes.txt');
    await see(page, 'Another file or a folder has its name');
    await inspect(page, 'trash-taken');
    await press(page, 'Keep both');
    await seeGone(page.getByText('in box/Plans'));
    expect(String((await site.request('GET', 'box/Plans/notes%20(2).txt')).body)).toBe('first');

    await page.waitForTimeout(1100);
    const time = await page.evaluate(() =>
      new Date(Date.now() - new Date().getTimezoneOffset() * 60_000).toISOString().slice(0, 19).replace(/:00$/, ''),
    );
    await site.store({ 'Plans/budget.ods': 'encrypted' });
    await page.goto(`${site.origin}/#/trash?bucket=box&folder=Plans`);
    await press(page, 'Return to an earlier time');
    await page.getByLabel('Date and time').fill(time);
    await inspect(page, 'trash-moment');
    await press(page, 'Restore');
    await see(page, 'Restored 1 item in box/Plans');
    expect(String((await site.request('GET', 'box/Plans/budget.ods')).body)).toBe('good');
  });

  it('gives a file another name if a folder has taken its own', async () => {
    const site = await startSite();
    await site.store({ notes: 'file' });
    await site.request('POST', 'box?trash=set&retention=3600');
    await site.request('DELETE', 'box/notes');
    await site.store({ 'notes/a': 'inside' });
    const page = await site.open(browser(), { route: '#/trash' });
    await press(page, 'Restore notes', 'Keep both');
    await see(page, 'No deleted files here');
    expect(await site.names()).toEqual(['notes (2)', 'notes/a']);
  });

  it('asks before it restores a folder whose name a file has taken, and shows its progress', async () => {
    const site = await startSite();
    await site.store({ 'N/a': 'inside', 'N/sub/b': 'deeper' });
    await site.request('PUT', 'box/N', '', { 'content-type': 'application/directory' });
    await site.request('POST', 'box?trash=set&retention=3600');
    for (const name of ['N', 'N/a', 'N/sub/b'])
      await site.request('DELETE', `box/${name}`, undefined, { 'x-deletion-id': 'd1', 'x-deletion-folder': 'N' });
    await site.store({ N: 'file' });
    const page = await site.open(browser(), { route: '#/trash' });
    await press(page, 'Restore N');
    await see(page, 'has its name now');
    await inspect(page, 'trash-folder-taken');
    const { promise: isSeen, resolve } = Promise.withResolvers<void>();
    await page.route(/trash=restore/, (route) => isSeen.then(() => route.continue()));
    await press(page, 'Keep both');
    await see(page.locator('.toast'), 'Restoring');
    await inspect(page, 'trash-progress');
    resolve();
    await see(page, 'No deleted files here');
    expect(await site.names()).toEqual(['N', 'N (2)', 'N (2)/a', 'N (2)/sub/b']);
  });

  it('restores a version at a full quota, and deletes a single one', async () => {
    const site = await startSite();
    await site.store();
    await site.request('POST', 'box?trash=set&retention=3600');
    await site.request('POST', 'box', undefined, { 'x-container-meta-quota-bytes': '12' });
    for (const content of ['first', 'second']) await site.store({ 'a.txt': content });
    const page = await site.open(browser(), { route: '#/files/demo/box' });
    await press(page, 'Actions for a.txt', /^Versions/, /^Restore the version/, 'Restore');
    await seeGone(page.getByRole('dialog'));
    expect(String((await site.request('GET', 'box/a.txt')).body)).toBe('first');
    await press(page, 'Actions for a.txt', /^Versions/);
    await see(page.getByRole('dialog'), '6 B');
    await inspect(page, 'versions-delete');
    await press(page, /^Delete the version/, 'Delete forever');
    await see(page, '5 B used');
  });

  it('restores a version from before a rename, and drops earlier versions only on request', async () => {
    const site = await startSite();
    await site.store();
    await site.request('POST', 'box?trash=set&retention=3600');
    for (const content of ['good', 'mistake']) await site.store({ 'draft/a.txt': content });
    await site.request('MOVE', 'box/draft/a.txt', undefined, { destination: 'box/final/a.txt' });
    const page = await site.open(browser(), { route: '#/files/demo/box/final' });
    await press(page, 'Actions for a.txt', /^Versions/);
    await see(page, 'as draft/a.txt');
    await inspect(page, 'versions-renamed');
    await press(page, /^Restore the version/, 'Restore');
    await seeGone(page.getByRole('dialog'));
    expect(String((await site.request('GET', 'box/final/a.txt')).body)).toBe('good');
    await page.goto(`${site.origin}/#/trash?bucket=box`);
    await see(page, 'No deleted files here');
    await press(page, 'More actions', /^Delete all earlier/);
    await inspect(page, 'trash-versions');
    await press(page, 'Delete forever');
    await see(page, 'This has freed 11 B');
  });

  it('tells a recipient what its rename does not carry', async () => {
    const site = await startSite();
    await site.store({ 'Team/Plans/a.txt': 'text' });
    await site.request('POST', 'box/Team?update', undefined, { 'x-object-sharing': 'write=other' });
    const page = await site.open(browser(), { user: 'other:bob', route: '#/files/demo/box/Team' });
    await press(page, 'Actions for Plans', /^Rename/);
    await see(page, 'Items that are hidden from you stay');
    await inspect(page, 'rename-recipient');
  });

  it('downloads and restores a version from before the trash, and keeps the replaced one', async () => {
    const site = await startSite();
    await site.store({ 'a.txt': 'first' });
    await site.request('POST', 'box?trash=set&retention=3600');
    await site.request('DELETE', 'box/a.txt');
    await site.store({ 'a.txt': 'second' });
    const page = await site.open(browser(), { route: '#/files/demo/box' });
    await press(page, 'Actions for a.txt', /^Versions/);
    const row = page.getByRole('row', { name: '5 B' });
    const [download] = await Promise.all([page.waitForEvent('download'), press(row, /^Download/)]);
    expect(String(await (await download.createReadStream()).toArray())).toBe('first');
    await inspect(page, 'versions');
    await press(page, /^Restore the version/, 'Restore');
    await seeGone(page.getByRole('dialog'));
    const { body, headers } = await site.request('GET', 'box/a.txt');
    expect([String(body), headers['cache-control']]).toEqual(['first', undefined]);
    await press(page, 'Actions for a.txt', /^Versions/);
    await see(page.getByRole('dialog'), '6 B');
  });
});
