/**
 * Every page of the dashboard at three widths, in light and dark, in an empty, a busy and a failing cluster.
 * With UPDATE_DOCS=1, the test of the busy cluster writes the screenshot of the README.
 */
import { mkdirSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect } from 'vitest';
import { volumePath } from '../../../chaos/process/raw-admin.ts';
import { requireTools } from '../../support/tools.ts';
import { expectAccessible, openDashboard, shareBrowser } from '../support/browser.ts';
import { makeBusy } from '../support/busy-cluster.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { expectPresentable, navigationRoutes, visit } from '../support/dashboard-pages.ts';
import { atTestEnd } from '../support/processes.ts';

const IS_UPDATING = process.env['UPDATE_DOCS'] === '1';
const SCREENSHOT = join(import.meta.dirname, '../../../docs/images/dashboard.png');
const MAX_SCREENSHOT_BYTES = 200_000;
/** Enough samples fill the charts. */
const SAMPLES = IS_UPDATING ? 45 : 3;

async function expectAllPresentable(page: Page, moreRoutes: readonly string[] = []): Promise<void> {
  const routes = await navigationRoutes(page);
  expect(routes).toHaveLength(11);
  for (const route of [...routes, ...moreRoutes]) {
    await visit(page, route);
    for (const width of [390, 820, 1440])
      for (const scheme of ['light', 'dark'] as const) await expectPresentable(page, width, scheme);
    expect(await page.locator('img').count(), route).toBe(0);
  }
}

async function routesOf(cluster: Cluster, volume: string): Promise<string[]> {
  const { id } = await cluster.info(volume);
  return [`#/volumes/${id}`, `#/volumes/${id}/family`];
}

/** The table of a chart has a row for each sample. */
async function countSamples(page: Page): Promise<number> {
  await page.getByRole('button', { name: 'Table of IOPS' }).click();
  await page.getByRole('dialog').waitFor();
  const count = await page.locator('dialog tbody tr').count();
  await page.keyboard.press('Escape');
  return count;
}

requireTools(['chromium'])('every page is accessible and fits the window', () => {
  const browser = shareBrowser();

  daemonTest('in a new cluster, and signed out', async () => {
    const cluster = await startCluster({ nodes: 1 });
    for (const { name } of await cluster.admin('n1').call<{ name: string }[]>('GET', '/v1/volumes'))
      await cluster.admin('n1').call('DELETE', volumePath(name));
    const page = await openDashboard(browser(), cluster);
    await expectAllPresentable(page);
    await page.getByRole('button', { name: 'Sign out' }).click();
    await page.getByRole('heading', { name: 'Sign in' }).waitFor();
    for (const scheme of ['light', 'dark'] as const) await expectPresentable(page, 390, scheme);
  });

  daemonTest('under load, with long and hostile names', async () => {
    const cluster = await startCluster();
    await makeBusy(atTestEnd, cluster);
    const name = `<img src=x onerror=alert(1)>\u202e${'W'.repeat(200)}`;
    await cluster.admin('n1').call('POST', volumePath('web-01', 'labels'), { note: name });
    await cluster.admin('n1').call('POST', volumePath('web-01', 'rename'), { name });
    await cluster.migrate(name, 'n1');
    await expectAllPresentable(await openDashboard(browser(), cluster), await routesOf(cluster, name));
  });

  daemonTest('without a quorum', async () => {
    const cluster = await startCluster();
    await cluster.createVolume('db', '1G', 'n2');
    const routes = await routesOf(cluster, 'db');
    const page = await openDashboard(browser(), cluster, { args: ['--node', 'n1'] });
    await cluster.kill('n2', 'n3');
    await page.getByText('no-quorum').waitFor();
    await expectAllPresentable(page, routes);
  });

  daemonTest('in the screenshot', async () => {
    const cluster = await startCluster();
    await cluster.json('scrub', 'run');
    await makeBusy(atTestEnd, cluster);
    const page = await openDashboard(browser(), cluster, { context: { viewport: { width: 1440, height: 1080 } } });
    await expect.poll(() => countSamples(page), { timeout: 180_000, interval: 2000 }).toBeGreaterThanOrEqual(SAMPLES);
    await cluster.migrate('web-02', 'n1');
    await page.getByText('Migrated', { exact: true }).waitFor();
    await page.getByRole('heading', { name: 'Overview' }).click();
    const path = IS_UPDATING ? SCREENSHOT : join(temporaryDirectory(), 'dashboard.png');
    mkdirSync(dirname(path), { recursive: true });
    await page.screenshot({ path });
    expect(statSync(path).size).toBeLessThan(MAX_SCREENSHOT_BYTES);
    await expectAccessible(page);
  });
});
