import type { Page } from 'playwright-core';
import { expect, it } from 'vitest';
import { shareBrowser } from '../../e2e/support/browser.ts';
import { inspect } from '../../e2e/support/files-page.ts';
import { drop, finishUploads, pick, writeLocalFiles } from '../../e2e/support/uploads.ts';
import { requireTools } from '../../support/tools.ts';
import { BOX, choose, eventually, expectRows, press, transfer } from './browsing.ts';
import { see, submit } from './controls.ts';
import { startSite } from './site.ts';

const rowOf = (page: Page, name: string) => page.locator('.entry', { has: page.getByText(name, { exact: true }) });

requireTools(['chromium'])('the readers of files in the page', () => {
  const browser = shareBrowser();

  /** Bob and a link reach `team`, except for `pay` and `staff`. */
  async function startTeam() {
    const site = await startSite();
    await site.store({ 'team/plan': '1', 'team/pay': '2', 'team/staff/list': '3', 'own/diary': '4', note: '5' });
    await site.request('POST', 'box?trash=set&retention=86400');
    const share = (name: string, sharing: string) =>
      site.request('POST', `box/${name}?update`, '', { 'x-object-sharing': sharing });
    await site.request('POST', 'box/team/?update', '', {
      'x-object-public': 'folder',
      'x-object-sharing': 'read=other',
    });
    for (const name of ['team/pay', 'team/staff/']) await share(name, 'read=.none');
    const bobsFiles = async () => {
      const { status, body } = await site.requestAs('other:bob')('GET', 'demo/box');
      return status === 200 ? String(body).trim().split('\n') : [];
    };
    return { site, share, bobsFiles, open: (path: string) => site.open(browser(), { route: BOX + path }) };
  }

  it('names the readers in the heading, the picker and search results, and keeps duplicates hidden', async () => {
    const { site, open, bobsFiles } = await startTeam();
    const page = await open('/team');
    await see(page, 'Files here can be read by anyone with the link and the admins of other.');
    await eventually(() => page.locator('tbody .badge').allTextContents()).toEqual(['Hidden', 'Hidden']);
    await inspect(page, 'readers-heading');
    await pick(page, writeLocalFiles({ pay: 'newer' })('pay'));
    await press(page, 'Keep both');
    await finishUploads(page, '1 file uploaded');
    await transfer(page, 'Copy', 'staff');
    await see(page, 'Copied');
    expect(await site.names()).toEqual(expect.arrayContaining(['team/pay (2)', 'team/staff (2)/list']));
    expect(await bobsFiles()).toEqual(['team/plan']);
    await page.goto(`${site.origin}/${BOX}`);
    await see(page, 'Not shared');
    await choose(page, 'note', 'Move…');
    await page.getByRole('dialog').getByRole('button', { name: 'team', exact: true }).click();
    await see(page.getByRole('dialog'), 'anyone with the link and the admins of other');
    await inspect(page, 'readers-picker');
    await press(page, 'Cancel');
    await page.goto(`${site.origin}/#/files/demo?search=p`);
    await eventually(() => rowOf(page, 'plan').locator('.badge').allTextContents()).toEqual(['Shared', 'Link']);
    await inspect(page, 'readers-search');
  });

  it('ends the grants of a deleted folder, returns them with Undo, and asks about a share without objects', async () => {
    const { site, share, open, bobsFiles } = await startTeam();
    const page = await open('');
    await choose(page, 'team', 'Delete');
    await see(page, 'shares and links have ended');
    await inspect(page, 'readers-deleted');
    await press(page, 'Undo');
    await see(page, 'work again');
    expect(await bobsFiles()).toEqual(['team/plan']);
    await site.request('DELETE', 'box/team?delimiter=/');
    await share('team', 'read=other');
    await page.goto(`${site.origin}/${BOX}/missing`);
    await see(page, 'This folder does not exist');
    expect(await page.getByRole('button', { name: 'Upload files' }).count()).toBe(0);
    await inspect(page, 'readers-missing');
    await page.goto(`${site.origin}/${BOX}`);
    await press(page, 'New folder');
    await submit(page, 'Name', 'team');
    await see(page, '“team” is still shared from earlier. This would give access to other.');
    await press(page, 'Cancel');
    await pick(page, writeLocalFiles({ 'team/new': '6' })('team'), 'Upload folder');
    await see(page, 'still shared from earlier');
    await inspect(page, 'readers-leftover');
    await press(page, 'Upload');
    await finishUploads(page, '1 file uploaded');
    expect(await bobsFiles()).toEqual([]);
  });

  it('keeps restored files hidden without touching the share of a live folder of their name', async () => {
    const { site, share, bobsFiles, open } = await startTeam();
    await site.store({ 'own/': '' });
    const page = await open('');
    await choose(page, 'own', 'Delete');
    await see(page, 'Deleted');
    await site.store({ 'own/new': '6' });
    await share('own/', 'read=other');
    await page.goto(`${site.origin}/#/trash`);
    await press(page, 'Restore own');
    await press(page, 'Restore and keep hidden');
    await see(page, 'No deleted files here');
    expect([await site.names(), await bobsFiles()]).toEqual([
      expect.arrayContaining(['own/diary']),
      ['own/new', 'team/plan'],
    ]);
  });

  it.each(['Delete', 'Move'])('says that "%s" of its last file has ended the link of a folder', async (verb) => {
    const { site, open } = await startTeam();
    await site.store({}, 'attic');
    await site.request('POST', 'box/own/?update', '', { 'x-object-public': 'folder' });
    const page = await open('/own');
    await choose(page, 'diary', verb === 'Move' ? 'Move…' : verb);
    if (verb === 'Move') {
      for (const name of ['Up one level', 'Up one level', 'attic']) await press(page, name);
      await see(page, 'Earlier versions do not move');
      await inspect(page, 'readers-other-bucket');
      await press(page, 'Move here');
    }
    await see(page, 'The public link of “own” has ended');
  });

  it('says when Undo cannot return the grants', async () => {
    const { site, open, bobsFiles } = await startTeam();
    const page = await open('');
    await choose(page, 'team', 'Delete');
    await see(page, 'shares and links have ended');
    await site.store({ 'team/newcomer': '6' });
    await press(page, 'Undo');
    await see(page, 'The shares and links stay ended.');
    expect(await bobsFiles()).toEqual([]);
  });

  it('asks before an ACL opens a restored file', async () => {
    const site = await startSite();
    await site.store({ 'own/diary': '1', 'own/plan': '2' });
    await site.request('POST', 'box?trash=set&retention=86400');
    await site.request('DELETE', 'box/own/diary');
    await site.request('POST', 'box', '', { 'x-container-read': 'other' });
    const page = await site.open(browser(), { route: '#/trash' });
    await press(page, 'Restore diary');
    await see(page.getByRole('dialog'), "The bucket's Swift ACL lets all users of other read and list.");
    await inspect(page, 'readers-restore');
    expect(await site.names()).toEqual(['own/plan']);
    await page.getByRole('dialog').getByRole('button', { name: 'Restore' }).click();
    await see(page, 'Restored “diary”');
  });

  it('uploads to the folder under the pointer, keeps an emptied folder, and refuses the name of a folder', async () => {
    const { site, open, bobsFiles } = await startTeam();
    const page = await open('/team');
    const local = writeLocalFiles({ secret: '6', staff: '7' });
    const hover = async () => {
      await see(page.locator('.drop-zone'), 'Hidden from the folders above');
      await inspect(page, 'readers-drop');
    };
    await drop(page, [local('secret')], hover, rowOf(page, 'staff'));
    await finishUploads(page, '1 file uploaded');
    expect([await site.names(), await bobsFiles()]).toEqual([
      expect.arrayContaining(['team/staff/secret']),
      ['team/plan'],
    ]);
    await pick(page, local('staff'));
    await see(page, 'A folder has the name “staff”');
    await page.goto(`${site.origin}/${BOX}/own`);
    await choose(page, 'diary', 'Delete');
    await see(page, 'This folder is empty');
    await eventually(() => site.names()).toContain('own/');
  });

  it('moves dragged rows, and asks first if the folder has more readers', async () => {
    const { site, open, bobsFiles } = await startTeam();
    const page = await open('');
    await rowOf(page, 'note').dragTo(rowOf(page, 'team'));
    await see(page, 'This would give access to anyone with the link and other.');
    await inspect(page, 'readers-drag');
    await press(page, 'Cancel');
    await rowOf(page, 'note').dragTo(rowOf(page, 'own'));
    await expectRows(page, 'own', 'team');
    await page.goto(`${site.origin}/${BOX}/own`);
    for (const name of ['diary', 'note']) await page.getByLabel(`Select ${name}`, { exact: true }).press('Space');
    await rowOf(page, 'note').dragTo(page.getByRole('navigation', { name: 'Breadcrumb' }).getByText('box'));
    await see(page, 'Moved 2 items');
    expect(await site.names()).toEqual(['diary', 'note', 'own/', 'team/pay', 'team/plan', 'team/staff/list']);
    expect(await bobsFiles()).toEqual(['team/plan']);
  });

  it('lets a recipient upload a new version of one file, and warns that a deletion is for everyone', async () => {
    const { site, share } = await startTeam();
    for (const name of ['note', 'own/']) await share(name, 'write=other');
    const page = await site.open(browser(), { user: 'other:bob', route: BOX });
    await see(page, 'Files here belong to demo');
    const chooser = page.waitForEvent('filechooser');
    await choose(page, 'note', 'Upload new version…');
    await (await chooser).setFiles(writeLocalFiles({ 'note-final': 'edited' })('note-final'));
    await press(page, 'Replace');
    await finishUploads(page, '1 file uploaded');
    expect(String((await site.request('GET', 'box/note')).body)).toBe('edited');
    await choose(page, 'own', 'Delete');
    await see(page, 'Delete “own” for everyone?');
    await inspect(page, 'readers-received');
  });

  it.each([false, true])('creates a bucket with a trash for the first upload (snapshots: %s)', async (hasSnapshots) => {
    const site = await startSite();
    if (hasSnapshots) {
      await site.cluster.admin.request('createVolume', { body: { name: 'vm', size: 2 ** 30, account: 'demo' } });
      await site.cluster.snapshot('vm', 'monday');
    }
    const page = await site.open(browser());
    await see(page, 'No files yet');
    await inspect(page, hasSnapshots ? 'first-upload-snapshots' : 'first-upload');
    await pick(page, writeLocalFiles({ first: '1' })('first'));
    await expectRows(page, 'first');
    expect(JSON.parse(String((await site.request('GET', 'my-files?trash')).body)).retentionSeconds).toBe(30 * 86_400);
  });
});
