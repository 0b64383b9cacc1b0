/** Uploads and images in Chromium. */
import { randomBytes } from 'node:crypto';
import { utimesSync, writeFileSync } from 'node:fs';
import type { Locator, Page } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import { BLOCK_BYTES } from '../../../src/object-client/blocks.ts';
import { shareBrowser } from '../../e2e/support/browser.ts';
import { inspect, signIn } from '../../e2e/support/files-page.ts';
import { Keyboard } from '../../e2e/support/keyboard.ts';
import { drop, finishUploads, pick, uploadPanel, writeLocalFiles } from '../../e2e/support/uploads.ts';
import { requireTools } from '../../support/tools.ts';
import { choose, expectRows, press } from './browsing.ts';
import { see, submit } from './controls.ts';
import { type Site, startSite } from './site.ts';

const route = '#/files/demo/box';
const SLOW = { timeout: 600_000 };
const DISK = randomBytes(6 * BLOCK_BYTES);

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const isBlock = ({ url }: { url: string }) => url.includes('?update=');

/** Lets two blocks pass. The others wait for `release`, and then fail. */
function holdBlocks(site: Site) {
  const [held, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let blocks = 0;
  site.intercept(async (request, handle) => {
    if (!isBlock(request) || ++blocks <= 2) return handle();
    // The page has three blocks in flight, so the first two are stored now.
    if (blocks === 5) held.resolve();
    await released.promise;
    return { status: 503, headers: {}, body: '' };
  });
  const release = () => {
    site.requests.length = 0;
    site.intercept();
    released.resolve();
  };
  onTestFinished(release);
  return { held: held.promise, release };
}

requireTools(['chromium'])('uploads in Chromium', () => {
  const browser = shareBrowser();
  async function setUp(stored: Record<string, string> = {}, options: Parameters<Site['open']>[1] = {}) {
    const site = await startSite();
    await site.store(stored);
    const read = async (name: string) => (await site.request('GET', `box/${name}`)).body;
    return { site, read, page: await site.open(browser(), { route, ...options }) };
  }

  it('take a dropped folder, continue on another page, and need no secure context', SLOW, async () => {
    const { site, page, read } = await setUp({}, { host: 'files.test' });
    expect(await page.evaluate('typeof crypto.subtle')).toBe('undefined');
    const files = { 'vm/debian.raw': DISK, 'vm/docs/notes.txt': 'text', 'vm/empty/': '', 'vm/zero': '' };
    const { held, release } = holdBlocks(site);
    await drop(page, [writeLocalFiles(files)('vm')], () => inspect(page, 'drop'));
    await held;
    await page.getByRole('main').getByRole('link', { name: 'vm', exact: true }).waitFor();
    await page.getByRole('link', { name: 'Disk images' }).click();
    await page.getByText('No images').waitFor();
    await inspect(page, 'uploading');
    release();
    await finishUploads(page, '4 files uploaded');
    expect(await site.names()).toEqual(Object.keys(files));
    expect((await read('vm/debian.raw')).equals(DISK)).toBe(true);
    const { headers } = await site.request('HEAD', 'box/vm/docs/notes.txt');
    expect([headers['content-type'], headers['cache-control']]).toEqual(['text/plain', undefined]);
  });

  it('take the chosen file although the page has changed while the chooser was open', async () => {
    const { page, read } = await setUp();
    const [chooser] = await Promise.all([page.waitForEvent('filechooser'), button(page, 'Upload files').click()]);
    await page.getByRole('link', { name: 'Disk images' }).click();
    await page.getByText('No images').waitFor();
    await chooser.setFiles(writeLocalFiles({ 'a.txt': 'text' })('a.txt'));
    await finishUploads(page, '1 file uploaded', 10_000);
    expect(String(await read('a.txt'))).toBe('text');
  });

  it('ignore a file that is chosen for a user who has signed out since', async () => {
    const { site, page } = await setUp();
    const path = writeLocalFiles({ 'late.txt': 'late', 'own.txt': 'own' });
    const [chooser] = await Promise.all([page.waitForEvent('filechooser'), button(page, 'Upload files').click()]);
    await page.getByRole('button', { name: 'Sign out', includeHidden: true }).dispatchEvent('click');
    await signIn(page, 'ops:root', site.keys['ops:root']!);
    await page.getByRole('link', { name: 'Disk images' }).waitFor();
    await chooser.setFiles(path('late.txt'));
    await page.evaluate(`location.hash = '${route}'`);
    await pick(page, path('own.txt'));
    await finishUploads(page, '1 file uploaded', 10_000);
    expect(await site.names()).toEqual(['own.txt']);
  });

  it('show what a closed tab has left, and release it', SLOW, async () => {
    const { site, page, read } = await setUp({ 'disk.raw': 'old' });
    const { held, release } = holdBlocks(site);
    await pick(page, [writeLocalFiles({ 'other.raw': DISK })('other.raw')]);
    await held;
    await page.close();
    release();
    const second = await site.open(browser(), { route });
    await second.getByRole('button', { name: /8(\.0)? MiB in unfinished uploads/ }).click();
    await button(second, 'Release box/other.raw').waitFor();
    await inspect(second, 'unfinished');
    await button(second, 'Release box/other.raw').click();
    await second.getByText('No unfinished uploads').waitFor();
    await button(second, 'Done').click();
    await second.getByText('3 B used').waitFor();
    expect([await site.names(), String(await read('disk.raw'))]).toEqual([['disk.raw'], 'old']);
  });

  it('ask before they replace, by keyboard, and keep the metadata', SLOW, async () => {
    const { site, page, read } = await setUp({ 'd/a.txt': 'old', 'd/b.txt': 'old' });
    const metadata = { 'cache-control': 'no-cache', 'content-type': 'text/x-own', 'x-object-meta-city': 'K\xc3\xb6ln' };
    await pick(page, writeLocalFiles({ 'd/a.txt': 'mine', 'd/b.txt': 'mine' })('d'), 'Upload folder');
    await page.getByRole('dialog', { name: 'Replace 2 existing files?' }).waitFor();
    await inspect(page, 'conflicts');
    await site.request('PUT', 'box/d/b.txt', 'unseen', metadata);
    const keyboard = new Keyboard(page);
    await keyboard.press(button(page, 'Replace'));
    await page.getByText('has changed since you agreed').waitFor();
    expect([await read('d/a.txt'), await read('d/b.txt')].map(String)).toEqual(['mine', 'unseen']);
    await page.keyboard.press('Escape');
    await keyboard.press(button(page, 'Review'));
    await keyboard.press(button(page, 'Replace'));
    await finishUploads(page, '2 files uploaded');
    expect(await site.request('GET', 'box/d/b.txt')).toMatchObject({ headers: metadata, body: Buffer.from('mine') });
    const plain = Object.keys((await site.request('HEAD', 'box/d/a.txt')).headers);
    expect(plain.filter((name) => /cache|disposition/.test(name))).toEqual([]);
  });

  it('resume after a reload, and after a new sign-in', SLOW, async () => {
    const { site, page, read } = await setUp();
    const path = writeLocalFiles({ a: DISK, b: randomBytes(DISK.length) });
    let hold = holdBlocks(site);
    await pick(page, path('a'));
    await hold.held;
    await Promise.all([page.waitForEvent('dialog').then((warning) => warning.accept()), page.reload()]);
    hold.release();
    await pick(page, path('a'));
    expect(await finishUploads(page, '1 file uploaded')).toContain('only 16 MiB had to be sent');
    expect((await read('a')).equals(DISK)).toBe(true);

    hold = holdBlocks(site);
    await pick(page, path('b'));
    await hold.held;
    const headers = { 'x-auth-token': String(site.requests.findLast(isBlock)!.headers['x-auth-token']) };
    await fetch(`${site.origin}/v1/session`, { method: 'DELETE', headers });
    hold.release();
    await signIn(page, 'demo:anna', site.keys['demo:anna']!);
    await uploadPanel(page).getByRole('button', { name: 'Try again' }).click();
    expect(await finishUploads(page, '1 file uploaded')).toContain('only 16 MiB had to be sent');
  });

  it('leave nothing after a cancellation, a change of the file or a full quota', SLOW, async () => {
    const { site, page } = await setUp();
    const path = writeLocalFiles({ a: DISK, b: randomBytes(DISK.length), c: DISK.subarray(0, 1 << 20) });
    let hold = holdBlocks(site);
    await pick(page, path('a'));
    await hold.held;
    await new Keyboard(page).press(button(page, 'Cancel a'));
    expect(await finishUploads(page, '0 of 1 file uploaded')).toContain('Cancelled');
    hold.release();

    hold = holdBlocks(site);
    await drop(page, [path('b')]);
    await hold.held;
    writeFileSync(path('b'), 'in a block that has been sent', { flag: 'r+' });
    utimesSync(path('b'), 2e9, 2e9);
    hold.release();
    await page.getByText('The file has changed').waitFor();

    await site.requestAs('ops:root')('POST', 'demo', '', { 'x-account-quota-bytes': '1000' });
    await pick(page, ['a', 'c'].map(path));
    await page.getByText('does not fit the quota').nth(1).waitFor();
    await inspect(page, 'failed');
    expect([await site.names(), JSON.parse(String((await site.request('GET', 'box?hashmap')).body))]).toEqual([[], []]);
  });

  it('keep their folder from being renamed or deleted here, and notice a rename elsewhere', SLOW, async () => {
    const { site, page } = await setUp({ 'vm/notes': 'text', 'vm2/notes': 'text' });
    const { held, release } = holdBlocks(site);
    const path = writeLocalFiles({ 'disk.raw': DISK })('disk.raw');
    const row = (name: string) => page.getByRole('main').getByRole('link', { name, exact: true });
    await drop(page, [path], undefined, row('vm'));
    await held;
    const expectRefusal = async () => {
      await see(page, 'An upload to “vm” is in progress');
      await inspect(page, 'upload-in-progress');
      await press(page, 'Dismiss');
    };
    for (const action of ['Rename…', 'Move…', 'Delete']) await choose(page, 'vm', action).then(expectRefusal);
    await row('vm').dragTo(row('vm2')).then(expectRefusal);
    await choose(page, 'vm2', 'Rename…');
    await submit(page, 'Name', 'v');
    await expectRows(page, 'v', 'vm');

    await site.request('MOVE', 'box/vm/notes', '', { destination: 'box/new/notes' });
    release();
    await see(page, 'The folder “vm” is no longer there');
    await inspect(page, 'folder-gone');
    await expectRows(page, 'new', 'v');
    await drop(page, [path], undefined, row('new'));
    expect(await finishUploads(page, '1 of 2 files uploaded')).toContain('no data had to be sent');
    expect(await site.names()).toEqual(['new/disk.raw', 'new/notes', 'v/notes']);
    await expect.poll(async () => JSON.parse(String((await site.request('GET', 'box?hashmap')).body))).toEqual([]);
  });

  it('take files that are dropped on the disk images, on the first page, and on a bucket', SLOW, async () => {
    const site = await startSite();
    const path = writeLocalFiles({ 'a.raw': 'a', 'b.txt': 'b', 'c.raw': 'c', 'd.txt': 'd', 'e.txt': 'e' });
    const page = await site.open(browser(), { route: '#/images' });
    const dropOn = async (target: Locator, name: string, hint: string) => {
      const hovering = () => see(page, hint).then(() => inspect(page, `drop-${name}`));
      await drop(page, [path(name)], hovering, target);
    };
    const heading = (name: string) => page.getByRole('heading', { name, exact: true });
    const openFirstPage = () => page.getByRole('navigation').getByRole('link', { name: 'Files' }).first().click();
    await dropOn(heading('Disk images'), 'a.raw', 'Drop to upload to images');
    await finishUploads(page, '1 file uploaded');

    await openFirstPage();
    await see(page, 'They go into a new bucket, “my-files”');
    await inspect(page, 'only-images');
    await dropOn(page.getByRole('link', { name: 'images', exact: true }), 'c.raw', 'Drop to upload to images');
    await finishUploads(page, '1 file uploaded');
    await dropOn(heading('Files'), 'b.txt', 'Drop to upload to my-files');
    await finishUploads(page, '1 file uploaded');

    await openFirstPage();
    const bucket = page.getByRole('table').getByRole('link', { name: 'my-files' });
    await bucket.waitFor();
    await dropOn(heading('Files'), 'e.txt', 'Drop on a bucket');
    await dropOn(bucket, 'd.txt', 'Drop to upload to my-files');
    await finishUploads(page, '1 file uploaded');
    expect(await site.names('images')).toEqual(['a.raw', 'c.raw']);
    expect(await site.names('my-files')).toEqual(['b.txt', 'd.txt']);
  });

  it('take thousands of files into a folder of another account', SLOW, async () => {
    const site = await startSite();
    await site.store({ 'inbox/': '' });
    await site.request('POST', 'box/inbox?update', '', { 'x-object-sharing': 'write=other' });
    const page = await site.open(browser(), { user: 'other:bob', route: `${route}/inbox` });
    const files = Array.from({ length: 3000 }, (_, index) => [
      `many/${index % 3}/${index}`,
      index === 0 ? DISK : `${index}`,
    ]);
    await drop(page, [writeLocalFiles(Object.fromEntries(files))('many')]);
    await finishUploads(page, '3,000 files uploaded', 500_000);
    expect(await site.names()).toEqual(['inbox/', ...files.map(([name]) => `inbox/${name}`).sort()]);
    expect(site.requests.filter(({ url }) => url.includes('/inbox/many/')).length).toBeLessThan(3010);
  });

  it('save a snapshot as an image, and show its origin', SLOW, async () => {
    const site = await startSite();
    for (const account of ['demo', 'other']) {
      await site.cluster.admin.request('createVolume', { body: { name: account, size: 10 * 2 ** 30, account } });
      await site.cluster.snapshot(account, `${account}-vm@monday`);
    }
    const page = await site.open(browser(), { route: '#/images' });
    const keyboard = new Keyboard(page);
    await keyboard.press(button(page, 'Save as image: demo-vm@monday'));
    await inspect(page, 'save-image');
    await keyboard.type(page.getByRole('textbox', { name: 'Name' }), 'base.raw\n');
    await button(page, 'Use for a disk: base.raw').waitFor();
    await inspect(page, 'images');
    expect(await page.getByText('other-vm').count()).toBe(0);
    await keyboard.press(button(page, 'Use for a disk: base.raw'));
    await page.getByText('0:size=10g,provider=archipelago,origin=object:/demo/images/base.raw,account=demo').waitFor();
    await inspect(page, 'origin');
  });
});
