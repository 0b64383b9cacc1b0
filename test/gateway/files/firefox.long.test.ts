import { randomBytes } from 'node:crypto';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { FIREFOX_TOOLS, openFirefox } from '../../e2e/support/firefox.ts';
import { writeLocalFiles } from '../../e2e/support/uploads.ts';
import { eventually } from '../../e2e/support/wait.ts';
import { requireTools } from '../../support/tools.ts';
import { startSite } from './site.ts';

requireTools(FIREFOX_TOOLS)('the files page in Firefox', () => {
  it('signs in, uploads, replaces and downloads, and refuses a changed file', { timeout: 600_000 }, async () => {
    const site = await startSite();
    await site.store({ 'notes.txt': 'old' });
    const disk = randomBytes(9 << 20);
    const path = writeLocalFiles({
      'disk.raw': disk,
      'notes.txt': 'new',
      edited: randomBytes(2 << 20),
      grown: randomBytes(2 << 20),
    });
    const firefox = await openFirefox(`${site.origin}/#/files/demo/box`, [site.origin, site.gatewayOrigin]);
    const upload = async (...names: string[]) => {
      await firefox.click('//button[.="Upload files"]');
      await firefox.setFiles('//input[@type="file"]', names.map(path));
    };
    await firefox.type('//input[@name="user"]', 'demo:anna');
    await firefox.type('//input[@name="key"]', site.keys['demo:anna']!);
    await firefox.click('//button[@type="submit"]');

    await upload('disk.raw', 'notes.txt');
    await firefox.click('//button[.="Replace"]');
    await firefox.find('//h2[.="2 files uploaded"]');
    await firefox.click('//button[@aria-label="Close uploads"]');
    const { body, headers } = await site.request('GET', 'box/notes.txt');
    expect([String(body), headers['content-type'], headers['cache-control']]).toEqual(['new', 'text/plain', undefined]);

    const menu = '//button[@aria-label="Actions for disk.raw"]';
    await firefox.click(menu);
    await firefox.click(`${menu}/..//button[.="Download"]`);
    const saved = join(firefox.downloads, 'disk.raw');
    await eventually(
      'the download ends',
      () => statSync(saved, { throwIfNoEntry: false })?.size === disk.length,
      90_000,
    );
    expect(readFileSync(saved).equals(disk)).toBe(true);

    // One file changes after it is hashed, and the other before.
    site.intercept(({ method, url }, handle) => {
      if (method === 'PUT' && url.includes('/edited')) writeFileSync(path('edited'), 'edit', { flag: 'r+' });
      if (method === 'HEAD' && url.includes('/grown')) writeFileSync(path('grown'), randomBytes(3 << 20));
      return handle();
    });
    await upload('edited', 'grown');
    await firefox.find('//h2[contains(., "files uploaded")]');
    expect(await site.names()).toEqual(['disk.raw', 'notes.txt']);
    await firefox.find('(//p[starts-with(., "The file has changed")])[2]');
  });
});
