/** The page "Disk images" in Chromium. */
import { readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { shareBrowser } from '../../e2e/support/browser.ts';
import { inspect } from '../../e2e/support/files-page.ts';
import { run } from '../../e2e/support/processes.ts';
import { downloadRow, writeLocalFiles } from '../../e2e/support/uploads.ts';
import { requireTools } from '../../support/tools.ts';
import { choose, press } from './browsing.ts';
import { see, submit } from './controls.ts';
import { startSite } from './site.ts';

const route = '#/images';
const SLOW = { timeout: 300_000 };

requireTools(['chromium', 'qemu-img'])('disk images in Chromium', () => {
  const browser = shareBrowser();

  it('show the size of the disk in each format, and ask for that of a compressed one', SLOW, async () => {
    const site = await startSite();
    const path = writeLocalFiles({});
    const sizes = { qcow2: 40, vmdk: 41, vhdx: 42, vpc: 43, vdi: 44 };
    for (const [format, gib] of Object.entries(sizes)) {
      // Otherwise QEMU rounds a VHD up to its geometry.
      const options = format === 'vpc' ? ['-o', 'force_size=on'] : [];
      await run('qemu-img', ['create', '-f', format, ...options, path(format), `${gib}G`]);
      await site.store({ [`disk.${format}`]: readFileSync(path(format)) }, 'images');
    }
    await site.store({ 'disk.qcow2.gz': gzipSync(readFileSync(path('qcow2'))) }, 'images');
    const page = await site.open(browser(), { route });
    for (const [format, gib] of Object.entries(sizes)) {
      await press(page, `Use for a disk: disk.${format}`);
      await see(page, `0:size=${gib}g,provider=archipelago,origin=object:/demo/images/disk.${format},`);
      await press(page, 'Done');
    }
    await press(page, 'Use for a disk: disk.qcow2.gz');
    await see(page, '0:size=SIZE,');
    await see(page, 'Replace SIZE');
    await inspect(page, 'origin-compressed');
  });

  it('have the time of their upload, and can be renamed, shared and deleted in their row', SLOW, async () => {
    const site = await startSite();
    await site.store({ 'first.raw': 'disk' }, 'images');
    await site.request('POST', 'images', '', { 'x-versions-enabled': 'true' });
    site.cluster.clock.advance(1000);
    await site.request('PUT', 'images/old.raw', 'disk', { 'x-object-meta-mtime': '1000000000' });
    const page = await site.open(browser(), { route });
    const newest = page.getByRole('table', { name: 'List of saved images' }).getByRole('row').nth(1);
    await see(newest, 'old.raw');
    const createdMs = Date.parse(String(await newest.locator('time').getAttribute('datetime')));
    expect(new Date(createdMs).getFullYear()).toBeGreaterThan(2001);

    await choose(page, 'old.raw', 'Rename…');
    await submit(page, 'Name', 'debian-13-generic-amd64-20270109-with-drivers-v2.raw');
    await choose(page, 'debian-13-generic-amd64-20270109-with-drivers-v2.raw', 'Share…');
    await press(page, 'Create link');
    await page.getByRole('table').getByText('Link', { exact: true }).waitFor();
    await page.keyboard.press('Escape');
    await inspect(page, 'image-rows');
    await choose(page, 'first.raw', 'Delete');
    await see(page, 'Deleted “first.raw”');
    expect(await site.names('images')).toEqual(['debian-13-generic-amd64-20270109-with-drivers-v2.raw']);
  });

  it('come from a snapshot, which downloads as a raw file', SLOW, async () => {
    const site = await startSite();
    await site.cluster.admin.request('createVolume', { body: { name: 'vm', size: 1 << 20, account: 'demo' } });
    await site.cluster.snapshot('vm', 'vm@monday');
    const page = await site.open(browser(), { route });
    expect((await downloadRow(page, 'vm@monday')).suggestedFilename()).toBe('vm@monday.raw');
    await press(page, 'Save as image: vm@monday');
    await submit(page, 'Name', 't/a.raw ');
    await see(page, 'Saved “t/a.raw” in images');
    await page.getByRole('link', { name: 't', exact: true }).waitFor();
    await press(page, 'Save as image: vm@monday');
    await submit(page, 'Name', 't');
    await see(page.getByRole('dialog'), 'A folder named “t” already exists');
    await inspect(page, 'save-image-taken');
    expect(await site.names('images')).toEqual(['t/a.raw']);
  });
});
