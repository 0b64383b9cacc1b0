import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import type { Page } from 'playwright-core';
import { expect, it } from 'vitest';
import { shareBrowser } from '../../e2e/support/browser.ts';
import { inspect, signIn } from '../../e2e/support/files-page.ts';
import { requireTools } from '../../support/tools.ts';
import { BOX, choose, eventually, expectRows, press, rowNames, transfer } from './browsing.ts';
import { see } from './controls.ts';
import { startSite } from './site.ts';

const SCREENSHOT = join(import.meta.dirname, '../../../docs/images/files.png');
const MAX_SCREENSHOT_BYTES = 200_000;
/** One second of 8-bit samples at 8 kHz. */
const WAVE = Buffer.concat([
  Buffer.from('52494646641f000057415645666d74201000000001000100401f0000401f00000100080064617461401f0000', 'hex'),
  Buffer.alloc(8000, 128),
]);

async function download(page: Page, start: () => Promise<void>): Promise<string> {
  const [file] = await Promise.all([page.waitForEvent('download'), start()]);
  return String(await buffer(await file.createReadStream()));
}

requireTools(['chromium'])('the file list', () => {
  const browser = shareBrowser();

  it('keeps a session over a reload, and ends it in every tab and at the gateway', async () => {
    const site = await startSite();
    await site.store({ a: '1' });
    const page = await site.open(browser(), { user: null, route: BOX });
    await page.getByLabel('User').fill('demo:anna');
    await page.getByLabel('Key').fill('wrong');
    await page.keyboard.press('Enter');
    await see(page, 'the key is wrong');
    await inspect(page, 'sign-in');
    await signIn(page, 'demo:anna', site.keys['demo:anna']!);
    await page.reload();
    await expectRows(page, 'a');
    const tab = await page.context().newPage();
    await tab.goto(page.url());
    await expectRows(tab, 'a');
    const token = await page.evaluate<string>("sessionStorage['archipelago.files.session']");
    await press(page, 'Sign out');
    await see(tab, 'Sign in to your files');
    expect((await fetch(`${site.origin}/v1/whoami`, { headers: { 'x-auth-token': token } })).status).toBe(401);
  });

  it('passes a sign-in to the open tabs, and forgets it with the last one', async () => {
    const site = await startSite();
    await site.store({ a: '1' });
    const page = await site.open(browser(), { user: null, route: BOX });
    const openTab = async () => {
      const tab = await page.context().newPage();
      await tab.goto(`${site.origin}/${BOX}`);
      return tab;
    };
    const tab = await openTab();
    await see(tab, 'Sign in to your files');
    await signIn(page, 'demo:anna', site.keys['demo:anna']!);
    await expectRows(tab, 'a');
    await page.close();
    await tab.reload();
    await expectRows(tab, 'a');
    await tab.close();
    await see(await openTab(), 'Sign in to your files');
    expect(await page.context().storageState()).toEqual({ cookies: [], origins: [] });
  });

  it('waits for a failed node, and shows errors', async () => {
    const site = await startSite();
    await site.store({ 'a/b': '1' });
    const page = await site.open(browser(), { route: BOX });
    await expectRows(page, 'a');
    const recovery = Promise.withResolvers<void>();
    await page.route(/delimiter/, (route) => recovery.promise.then(() => route.continue()));
    await page.route(/delimiter/, (route) => route.abort('connectionreset'), { times: 1 });
    await page.getByRole('link', { name: 'a', exact: true }).press('Enter');
    await see(page, 'Trying again');
    await inspect(page, 'loading');
    recovery.resolve();
    await expectRows(page, 'b');
    await page.goto(`${site.origin}/#/files/demo/missing`);
    await page.getByRole('alert').waitFor();
    await inspect(page, 'error');
  });

  it('reads only the start of a large folder, but sorts and searches all of it', async () => {
    const site = await startSite();
    const names = Array.from({ length: 1600 }, (_, index) => `f${index}`);
    await site.store({ ...Object.fromEntries(names.map((name) => [name, ''])), 'y/Résumé': '', z: 'largest' });
    const page = await site.open(browser(), { route: BOX });
    await see(page, '100 of more than 1,000 items');
    await inspect(page, 'large-folder');
    await page.keyboard.press('End');
    await eventually(async () => (await rowNames(page)).slice(0, 200)).toEqual(names.toSorted().slice(0, 200));
    await press(page, 'Size');
    await eventually(async () => (await rowNames(page)).slice(0, 5)).toEqual(['y', 'z', 'f0', 'f1', 'f2']);
    await see(page, 'of 1,602 items');
    await page.getByLabel('Select all').check();
    await press(page, 'Select the first 1,000');
    await see(page, 'Further items are not selected');
    await page.goto(`${site.origin}/#/files`);
    await expectRows(page, 'box');
    await page.keyboard.type('/resume');
    await expectRows(page, 'Résumé');
    await inspect(page, 'search');
    await page.keyboard.type('s');
    await see(page, 'Nothing found');
  });

  it('previews text, images and media, and downloads files and folders', async () => {
    const site = await startSite();
    const html = '<script>localStorage.clear()</script>';
    const page = await site.open(browser());
    const long = Array.from({ length: 60 }, (_, index) => [
      `many/${randomBytes(200).toString('hex')}`,
      `part ${index}.`,
    ]);
    await site.store({
      'a.html': html,
      'b.png': await page.screenshot({ caret: 'initial' }),
      'c.wav': WAVE,
      d: '\0',
      ...Object.fromEntries(long),
    });
    await page.goto(`${site.origin}/${BOX}`);
    await page.getByRole('button', { name: 'a.html', exact: true }).press('Enter');
    await see(page, html);
    await inspect(page, 'preview-text');
    expect(await download(page, () => press(page, 'Download'))).toBe(html);
    await page.keyboard.press('ArrowRight');
    await eventually(() => page.evaluate("document.querySelector('dialog img')?.naturalWidth")).toBe(1440);
    await inspect(page, 'preview-image');
    await page.keyboard.press('ArrowRight');
    await eventually(() => page.evaluate("document.querySelector('audio')?.duration")).toBe(1);
    await page.keyboard.press('ArrowRight');
    await see(page, 'No preview');
    await page.keyboard.press('Escape');
    expect(await download(page, () => choose(page, 'many', 'Download as ZIP'))).toMatch(/^PK.*part 59\./s);
    await page.getByRole('link', { name: 'many' }).click();
    await see(page, '60 items');
    await page.getByRole('checkbox').nth(2).check();
    await page
      .getByRole('checkbox')
      .nth(60)
      .click({ modifiers: ['Shift'] });
    expect((await download(page, () => press(page, 'Download'))).match(/part \d+\./g)).toHaveLength(59);
    expect(await page.locator('.toast').allTextContents()).toEqual([]);
  });

  it('offers recipients and members what their shares allow', async () => {
    const site = await startSite();
    await site.store({ 'read/a': '1', 'write/b': '2', secret: '3' });
    const member = await site.open(browser(), { user: 'demo:carl' });
    await see(member, 'Nothing is shared');
    await inspect(member, 'member');
    for (const right of ['read', 'write'])
      await site.request('POST', `box/${right}?update`, '', { 'x-object-sharing': `${right}=other,demo:carl` });
    await member.reload();
    await expectRows(member, 'box');
    const page = await site.open(browser(), { user: 'other:bob', route: BOX });
    await expectRows(page, 'read', 'write');
    await page.getByRole('link', { name: 'read' }).click();
    await expectRows(page, 'a');
    expect(await page.locator('tbody .menu button').allTextContents()).not.toContain('Delete');
    await site.requestAs('other:bob')('PUT', 'other/mine');
    await transfer(page, 'Copy', 'a', 'mine');
    await see(page, 'Copied');
    await page.goto(`${site.origin}/${BOX}/write`);
    await transfer(page, 'Copy', 'b');
    await expectRows(page, 'b', 'b (2)');
    await choose(page, 'b', 'Delete');
    await see(page, 'You cannot undo this');
    await press(page, 'Delete');
    await expectRows(page, 'b (2)');
  });

  it('offers a restricted key no changes, and signs out when it is revoked', async () => {
    const site = await startSite();
    for (const bucket of ['box', 'hidden']) await site.store({ a: '1' }, bucket);
    const headers = {
      'x-auth-token': String(site.tokens['demo:anna']!['x-auth-token']),
      'content-type': 'application/json',
    };
    const url = `${site.origin}/v1/keys/viewer`;
    const issued = await fetch(url, {
      method: 'PUT',
      headers,
      body: JSON.stringify({ readOnly: true, bucket: 'box' }),
    });
    const page = await site.open(
      browser(),
      await issued.json().then((body) => ({ key: (body as { key: string }).key })),
    );
    await expectRows(page, 'box');
    await page.getByRole('link', { name: 'box' }).click();
    await expectRows(page, 'a');
    await inspect(page, 'read-only');
    expect(String(await page.locator('main button').allTextContents())).not.toMatch(
      /New|Upload|Delete|Move|Copy|Share/,
    );
    await fetch(url, { method: 'DELETE', headers });
    await page.goBack();
    await see(page, 'Your session has ended');
  });

  it('is presentable in the screenshot', async () => {
    const site = await startSite();
    await site.store({ 'Datasets/a': '1', 'Papers/a': '1', 'Talks/a': '1' }, 'research');
    const files = {
      'alpine-base.qcow2': 58_000,
      'Budget 2027.ods': 41,
      'Field trip.mp4': 23_400,
      'Notes.md': 6,
      'Poster.png': 2900,
      'Thesis draft.pdf': 4300,
    };
    for (const [index, [name, kib]] of Object.entries(files).entries()) {
      const headers = { 'x-object-meta-mtime': String(Date.now() / 1000 - 1500 * 4 ** ((index * 5) % 6)) };
      await site.request('PUT', `research/${encodeURIComponent(name)}`, Buffer.alloc(kib << 10), headers);
    }
    await site.request('POST', 'research/Papers?update', '', { 'x-object-sharing': 'write=other' });
    await site.request('POST', 'research/Poster.png?update', '', { 'x-object-public': 'true' });
    await site.requestAs('ops:root')('POST', 'demo', '', { 'x-account-quota-bytes': String(500 << 20) });
    const page = await site.open(browser(), {
      route: '#/files/demo/research',
      context: { viewport: { width: 1280, height: 660 } },
    });
    await see(page, 'of 500 MiB used');
    await eventually(() => page.locator('tbody .badge').allTextContents()).toEqual(['Shared', 'Link']);
    await page.getByLabel('Select alpine-base.qcow2').check();
    const picture = await page.screenshot({
      animations: 'disabled',
      caret: 'initial',
      ...(process.env['UPDATE_DOCS'] === '1' && { path: SCREENSHOT }),
    });
    expect(picture.length).toBeLessThan(MAX_SCREENSHOT_BYTES);
    await inspect(page, 'folder');
  });
});
