/**
 * The time until Chromium has painted the first rows of the volume list, on a cluster of three nodes. Each figure is a
 * median. A load counts from the start of the navigation of a signed-in tab, a change from the overview from its click,
 * and a search from its input event.
 */
import type { Page } from 'playwright-core';
import { startCluster } from '../../chaos/process/cluster.ts';
import { launchChromium, runDashboard } from '../../chaos/process/dashboard.ts';
import { forEachBounded } from '../../src/base/index.ts';
import type { BenchResult } from '../main.ts';
import { type Bar, figure, note, percentile } from '../support/figures.ts';
import { interruptible } from '../support/interruptible.ts';
import { loadMs, paintedScript, SETTLE_MS } from '../support/painting.ts';

const TARGET: Bar = { of: 'ours', limit: 300 };
const PARALLEL_CREATIONS = 32;

/** These names sort before that of the volume which `up` creates. */
const nameOf = (place: number) => `disk-${String(place).padStart(6, '0')}`;

export function measureFirstRows(volumes: number, runs: number): Promise<BenchResult[]> {
  return interruptible(async ({ atEnd, signal }) => {
    const cluster = await startCluster(atEnd, '--nodes', '3');
    const admin = cluster.admin('n1');
    note(`creating ${volumes} volumes`);
    await forEachBounded([...Array(volumes).keys()], PARALLEL_CREATIONS, async (place) => {
      signal.throwIfAborted();
      const labels = { team: `team-${place % 20}` };
      await admin.request('createVolume', { body: { name: nameOf(place), size: 2 ** 33, labels } });
    });
    note(`measuring each case ${runs} times`);
    const dashboard = await runDashboard(atEnd, cluster);
    const page = await (await launchChromium(atEnd)).newPage({ viewport: { width: 1440, height: 900 } });
    await page.goto(await dashboard.link());
    await page.getByRole('navigation').first().waitFor();
    await page.addInitScript(paintedScript('table[aria-label=Volumes] tbody a', nameOf(0)));
    const devTools = await page.context().newCDPSession(page);
    const url = `${dashboard.origin}/#/volumes`;
    const [cold, warm, click, search]: [number[], number[], number[], number[]] = [[], [], [], []];
    for (let run = 0; run < runs; run++) {
      signal.throwIfAborted();
      await devTools.send('Network.clearBrowserCache');
      cold.push(await loadMs(page, url));
      warm.push(await loadMs(page, url));
      search.push(await searchMs(page, nameOf(volumes - 1 - run)));
      click.push(await clickMs(page, dashboard.origin));
    }
    return [
      figure(`first rows of ${volumes} volumes, cold cache`, percentile(cold, 50), null, 'ms', TARGET),
      figure(`first rows of ${volumes} volumes, warm cache`, percentile(warm, 50), null, 'ms', TARGET),
      figure(`first rows of ${volumes} volumes, from the overview`, percentile(click, 50), null, 'ms', TARGET),
      figure(`search in ${volumes} volumes`, percentile(search, 50), null, 'ms', TARGET),
    ];
  });
}

async function clickMs(page: Page, origin: string): Promise<number> {
  await page.goto('about:blank');
  await page.goto(origin);
  await page.waitForTimeout(2 * SETTLE_MS);
  await page.getByRole('link', { name: 'Volumes', exact: true }).first().click();
  return page.evaluate<number>('firstRows.then((ms) => ms - inputMs)');
}

async function searchMs(page: Page, name: string): Promise<number> {
  await page.evaluate(`window.found = painted('${name}'); null`);
  await page.getByRole('searchbox').fill(name);
  return page.evaluate<number>('found.then((ms) => ms - inputMs)');
}
