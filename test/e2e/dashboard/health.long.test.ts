/** The findings of the health assessment in Chromium, and what the dashboard shows when it gets none. */
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { openDashboard, shareBrowser } from '../support/browser.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { expectPresentable, visit } from '../support/dashboard-pages.ts';

const expectHealth = (page: Page, text: RegExp) =>
  expect.poll(() => page.locator('.health-sentence').innerText(), { timeout: 90_000 }).toMatch(text);
const findingOf = (page: Page, code: string) =>
  page.getByRole('list', { name: 'Findings' }).getByRole('listitem').filter({ hasText: code });
const messagesOf = (page: Page) => page.locator('tbody td.text').allInnerTexts();

/** Creates a backup schedule whose second run fails. Returns a function that repairs it. */
async function failBackups(cluster: Cluster): Promise<() => Promise<unknown>> {
  const target = join(temporaryDirectory(), 'target');
  const labels = { tier: 'gold' };
  const admin = cluster.admin('n1');
  await admin.request('createVolume', { body: { name: 'db', size: 1 << 20, labels } });
  await admin.request('createSchedule', { body: { name: 'nightly', labels, cron: '0 0 1 1 *', keep: 1, target } });
  await cluster.json('schedule', 'run', 'nightly');
  renameSync(target, `${target}.away`);
  await cluster.cli(['schedule', 'run', 'nightly']);
  return () => {
    renameSync(`${target}.away`, target);
    return cluster.json('schedule', 'run', 'nightly');
  };
}

requireTools(['chromium'])('the dashboard', () => {
  const browser = shareBrowser();

  daemonTest('shows, mutes and clears a finding, and hides the routine events of schedules', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const admin = cluster.admin('n1');
    const page = await openDashboard(browser(), cluster);
    await expectHealth(page, /^Healthy/);
    const repair = await failBackups(cluster);
    await expectHealth(page, /^Warning: 1 problem needs attention/);
    const finding = findingOf(page, 'schedule-failing');
    const { message, hint } = (await admin.request('health')).findings[0]!;
    for (const text of [message, hint]) expect(await finding.innerText()).toContain(text.replaceAll('`', ''));
    await expectPresentable(page, 390, 'dark');
    await expectPresentable(page, 1440, 'light');
    await finding.getByRole('link', { name: 'nightly' }).click();
    await page.getByRole('heading', { name: 'Schedules', level: 1 }).waitFor();
    await page.getByText('Warning: Schedule failing.').getByRole('link').click();

    await page.getByRole('button', { name: 'Mute schedule-failing' }).click();
    await page.getByLabel('Duration').fill('1d12h');
    await page.keyboard.press('Enter');
    await expectHealth(page, /^No new problems: 1 problem is muted/);
    const { checkedAt, mutes } = await admin.request('health');
    expect((Date.parse(mutes![0]!.mutedUntil) - Date.parse(checkedAt)) / 3_600_000).toBeCloseTo(36, 0);
    await page.getByRole('button', { name: 'Unmute schedule-failing' }).click();
    await expectHealth(page, /^Warning/);
    await repair();
    await expectHealth(page, /^Healthy/);
    expect(await finding.count()).toBe(0);

    await admin.request('createSchedule', {
      body: { name: 'hourly', labels: { tier: 'gold' }, cron: '0 0 1 1 *', keep: 1 },
    });
    for (let run = 0; run < 2; run++) await cluster.json('schedule', 'run', 'hourly');
    await page.getByRole('region', { name: 'Recent events' }).getByText('Schedule nightly failed').waitFor();
    await visit(page, '#/events');
    const notable = await messagesOf(page);
    expect(notable.join()).not.toMatch(/Snapshot |Backup \w+ of|started a run|owner|released|freed nothing/);
    const printed = await cluster.json<{ message: string }[]>('events', '--skip-routine');
    expect(printed.map(({ message }) => message).slice(0, notable.length)).toEqual(notable.toReversed());
    await page.getByLabel('Show routine events').check();
    await page.getByText(/^Snapshot db@hourly.* was pruned/).waitFor();
  });

  daemonTest('is not healthy while the assessment is stale, the node hangs, or the cluster is dead', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const page = await openDashboard(browser(), cluster);
    // With `isFrozen`, the stream stays open but delivers no status.
    await page.addInitScript(`{
      const { decode } = TextDecoder.prototype;
      TextDecoder.prototype.decode = function (...input) {
        const text = decode.apply(this, input);
        return window.isFrozen ? text.replace(/event: (cluster|load)/g, 'event: ignored') : text;
      };
    }`);
    await page.reload();
    const expectUnknown = async (cause: RegExp) => {
      await expectHealth(page, cause);
      expect(await page.getByRole('main').innerText()).not.toMatch(/Healthy|\bUp\b/);
    };
    await expectHealth(page, /^Healthy/);
    await page.evaluate('window.isFrozen = true');
    await expectUnknown(/^Health unknown: the node has stopped reporting/);
    await page.evaluate('window.isFrozen = false');
    await expectHealth(page, /^Healthy/);
    cluster.signal('n1', 'SIGSTOP');
    await expectUnknown(/^Health unknown: this page has no connection/);
    cluster.signal('n1', 'SIGCONT');
    await expectHealth(page, /^Healthy/);
    await cluster.kill('n1');
    await expectUnknown(/^Health unknown/);
    await page.reload();
    await expectUnknown(/^Health unknown/);
  });
});
