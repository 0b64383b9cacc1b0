/** The order of the volume list, and the schedules and backups of volumes, in Chromium. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { forEachBounded } from '../../../src/base/index.ts';
import { requireTools } from '../../support/tools.ts';
import { openDashboard, shareBrowser } from '../support/browser.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { expectPresentable, visit } from '../support/dashboard-pages.ts';
import { button, card, expectRows, field, link, sees } from '../support/volume-pages.ts';

const MIB = 1 << 20;
const SCREENSHOT = join(import.meta.dirname, '../../../docs/images/volumes.png');
const CLAIM = 'monitoring/prometheus-kube-prometheus-stack-prometheus-data-prometheus-kube-prometheus-stack-0';

requireTools(['chromium'])('the volume pages', () => {
  const cluster = shareCluster({ nodes: 1 });
  const browser = shareBrowser();
  const admin = () => cluster().admin('n1');
  const create = (name: string, labels = {}, size = MIB) =>
    admin().request('createVolume', { body: { name, size, labels } });

  daemonTest('sort all pages of the list, keep the order in the URL, and show whole claims', async () => {
    const names = Array.from({ length: 101 }, (_, place) => `vm-${100 + place}`);
    await forEachBounded(names, 16, async (name) => void (await create(name)));
    await create('vm-large', { 'kubernetes/claim': CLAIM }, 10 * MIB);
    const page = await openDashboard(browser(), cluster(), { route: '#/volumes?search=vm-&page=2' });
    await expectRows(page, ['vm-200', 'vm-large']);
    await expectPresentable(page, 375, 'dark');
    await expectPresentable(page, 1440, 'light');
    const claim = page.getByText(CLAIM);
    expect(await claim.evaluate((element) => element.getClientRects().length), 'lines').toBeGreaterThan(1);

    await button(page, 'Size').press('Enter');
    await expectRows(page, ['vm-large', ...names.slice(0, 99)]);
    expect(await page.locator('th[aria-sort=descending] :focus').textContent()).toBe('Size');
    await button(page, 'Next').click();
    await page.reload();
    await expectRows(page, names.slice(99));
    await button(page, 'Size').click();
    await expectRows(page, names.slice(0, 100));
    await visit(page, '#/volumes?sort=wrong');
    await sees(page.getByRole('alert'), "'sort' in the query");
    await button(page, 'Clear filters').click();
    await link(page, 'vm-100').waitFor();
  });

  daemonTest('show schedules and the last backup, and find the unprotected volumes', async () => {
    const [target, labels] = [temporaryDirectory(), { tier: 'gold' }];
    const { id } = await create('db-gold', labels, 2 ** 37);
    await create('db-bare', { 'kubernetes/claim': 'shop/postgres-0' }, 2 ** 33);
    await admin().request('protectVolume', { name: 'db-bare' });
    await admin().request('snapshotVolume', { name: 'db-gold', body: { name: 'db-gold@1' } });
    await admin().request('createSchedule', { body: { name: 'yearly', labels, cron: '@yearly', keep: 1, target } });
    const page = await openDashboard(browser(), cluster(), { route: `#/volumes/${id}` });
    const protection = card(page, 'Data protection');
    await sees(protection, 'No record');
    await sees(protection.getByRole('row', { name: 'yearly' }), 'Active');
    await button(page, 'Back up').click();
    expect(await field(page, 'Target').inputValue()).toBe(target);
    await button(page.getByRole('dialog'), 'Back up').click();
    await sees(page.getByRole('dialog'), 'Transferred');
    await page.keyboard.press('Escape');
    const backup = (await admin().request('listBackups', { query: { target } })).backups[0]!;
    await sees(protection, backup.id);
    await link(protection, 'db-gold@1').waitFor();
    expect(await card(page, 'Snapshots').locator('tbody a').allTextContents()).toEqual(['db-gold@1']);

    await visit(page, '#/volumes?search=db-');
    await expectRows(page, ['db-bare', 'db-gold']);
    await sees(page, '1 matching snapshot is not listed');
    await sees(page.getByRole('table'), '0 B');
    if (process.env['UPDATE_DOCS']) await page.locator('main .card').screenshot({ path: SCREENSHOT });
    await link(page, '1 snapshot of db-gold').click();
    await expectRows(page, ['db-gold@1']);
    await button(page, 'Backup bases').click();
    await expectRows(page, [`db-gold@archipelago-backup-${backup.id}`]);
    await visit(page, '#/volumes?search=db-');
    await page.getByLabel('Data protection').selectOption('Unprotected: no active schedule');
    await expectRows(page, ['db-bare']);

    const withoutBackup = () => cluster().json('volume', 'ls', '--search', 'db-', '--without', 'backup');
    expect(await withoutBackup()).toMatchObject([{ name: 'db-bare' }]);
    await cluster().json('backup', 'rm', backup.id, '--from', target);
    expect(await withoutBackup()).toHaveLength(2);
    const second = await admin().request('createBackup', { body: { volume: 'db-gold@1', target } });
    await admin().request('removeBackups', { body: { target, ids: [second.id] } });

    rmSync(target, { recursive: true });
    await admin().request('runSchedule', { name: 'yearly' });
    await expectRows(page, ['db-bare', 'db-gold']);
    await link(page, 'db-gold').click();
    await sees(protection, 'is missing or empty');
    await sees(protection, 'No record');
    await expectPresentable(page, 375, 'dark');
    await expectPresentable(page, 1440, 'light');
    await button(page, 'Back up').click();
    await sees(page.getByRole('dialog'), 'to the proposed target failed');
  });
});
