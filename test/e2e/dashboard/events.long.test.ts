/** The Events page and the audit log, in Chromium. */
import { readFileSync } from 'node:fs';
import type { Page } from 'playwright-core';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { expectAccessible, openDashboard, shareBrowser } from '../support/browser.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';

const HOSTILE = '<img src=x onerror=alert(1)>';

async function download(page: Page): Promise<Record<string, unknown>[]> {
  const [file] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: 'Download JSON' }).click(),
  ]);
  return JSON.parse(readFileSync(await file.path(), 'utf8'));
}

requireTools(['chromium'])('the Events page', () => {
  const browser = shareBrowser();

  daemonTest('shows changes live, searches the whole history, downloads it, and shows the audit log', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const create = (name: string) => cluster.admin('n1').request('createVolume', { body: { name, size: 1 << 20 } });
    await create('oldest');
    for (let count = 0; count < 100; count++) await create(`filler-${count}`);
    const page = await openDashboard(browser(), cluster, { route: '#/events' });
    const rows = page.locator('tbody tr');
    const row = (text: string) => rows.filter({ hasText: text });
    await row('Volume filler-99 (1M) was created').waitFor();
    expect(await row('oldest').count()).toBe(0);

    await create(HOSTILE);
    await rows.first().filter({ hasText: HOSTILE }).waitFor();
    await page.getByRole('button', { name: 'Pause' }).click();
    await create('while-paused');
    // The search loads the history again, which includes the new event.
    await page.getByRole('searchbox').fill('VOLUME created');
    await page.getByText('The newest 100 of 103').waitFor();
    expect(await row('while-paused').count()).toBe(0);
    await page.getByRole('button', { name: 'Resume' }).click();
    await page.getByRole('button', { name: 'Show older' }).click();
    await page.getByText('104 in all').waitFor();
    expect(await row(HOSTILE).count()).toBe(1);

    await page.getByRole('searchbox').fill('oldest');
    await page.getByText('1 in all').waitFor();
    expect(await download(page)).toMatchObject([{ type: 'volume.created', volumes: [{ name: 'oldest' }] }]);
    await expectAccessible(page);
    await page.getByLabel('Kind').selectOption('Problems');
    await page.getByRole('button', { name: 'Clear the filter' }).click();
    await row('while-paused').waitFor();
    expect(await page.getByLabel('Kind').inputValue()).toBe('');

    await page.getByRole('button', { name: 'Audit log' }).click();
    await page.getByRole('searchbox').fill('oldest');
    await page.getByText('1 in all').waitFor();
    expect(await rows.first().textContent()).toMatch(/createVolume oldest.*admin socket \(admin\).*Done/s);
    expect(await download(page)).toMatchObject([{ operation: 'createVolume', target: 'oldest' }]);
    await expectAccessible(page);
  });
});
