/** What a new tab shows of the past, and how it signs out, in a real browser. */
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { openDashboard, shareBrowser } from '../support/browser.ts';
import { qemuIo } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { visit } from '../support/dashboard-pages.ts';

const PATIENCE = { timeout: 60_000, interval: 500 };

requireTools(['chromium', 'qemu-io'])('the dashboard', () => {
  const cluster = shareCluster();
  const browser = shareBrowser();

  daemonTest('charts the I/O that another node has served before the page was opened', async () => {
    const { request } = cluster().admin('n1');
    const busy = await request('createVolume', { body: { name: 'busy', size: 1 << 24 } });
    const idle = await request('createVolume', { body: { name: 'idle', size: 1 << 24 } });
    await cluster().admin('n2').call('POST', '/v1/volumes/busy/limits', { iops: 10 });
    await qemuIo(cluster().uri('busy', 'n2'), ...new Array(30).fill('read 0 64k'));
    expect(await cluster().admin('n2').metrics()).toMatch(/throttled_requests_total\{volume="busy".*\} [1-9]/);
    const hasReads = async () => (await request('loadHistory', {})).samples.some(({ rates }) => rates?.readIops);
    await expect.poll(hasReads, PATIENCE).toBe(true);

    const page = await openDashboard(browser(), cluster(), { args: ['--node', 'n1'] });
    const table = async () => {
      await page.getByRole('button', { name: 'Table of Throughput' }).click();
      const text = await page.getByRole('dialog').textContent();
      await page.keyboard.press('Escape');
      return text;
    };
    await expect.poll(table, PATIENCE).toContain('KiB/s');
    await visit(page, `#/volumes/${busy.id}`);
    await expect.poll(table, PATIENCE).toContain('KiB/s');
    await Promise.all([page.waitForResponse(/load\/history/), visit(page, `#/volumes/${idle.id}`)]);
    expect(await table()).not.toContain('KiB/s');
  });

  daemonTest('stays signed in after a failed sign-out, and can repeat it', async () => {
    const page = await openDashboard(browser(), cluster());
    await page.route('**/v1/sessions/current', (route) => route.abort(), { times: 1 });
    await page.getByRole('button', { name: 'Sign out' }).click();
    await page.getByText('Sign-out failed: the node did not respond. You are still signed in').waitFor();
    await page.getByRole('button', { name: 'Sign out' }).click();
    await page.getByRole('heading', { name: 'Sign in' }).waitFor();
    expect(await page.getByText(/Sign-out failed|session has ended/).count()).toBe(0);
  });
});
