/** Group snapshots and I/O limits in the dashboard. */
import { expect } from 'vitest';
import { GROUP_LABEL } from '../../../src/base/index.ts';
import { requireTools } from '../../support/tools.ts';
import { expectAccessible, openDashboard, shareBrowser } from '../support/browser.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { button, card, checkbox, chooseFromMenu, expectRows, field, sees } from '../support/volume-pages.ts';

requireTools(['chromium'])('the volume pages', () => {
  const cluster = shareCluster();
  const browser = shareBrowser();

  daemonTest('take a group snapshot of the selection', async () => {
    const { id } = await cluster().createVolume('db-data', '4M', 'n1');
    await cluster().createVolume('db-log', '4M', 'n2');
    const page = await openDashboard(browser(), cluster(), { route: '#/volumes?search=db-' });
    await expectRows(page, ['db-data', 'db-log']);
    await checkbox(page, 'all').check();
    await button(page, 'Snapshot').click();
    await field(page, 'Suffix').fill('s');
    await page.getByRole('checkbox', { name: 'At one instant' }).check();
    await expectAccessible(page);
    await button(page.getByRole('dialog'), 'Snapshot').click();
    await sees(page, 'Created db-data@s and db-log@s.');
    const first = await cluster().info('db-data@s');
    expect(first).toMatchObject({ originId: id });
    expect((await cluster().info('db-log@s')).labels).toEqual({ [GROUP_LABEL]: first.id });
  });

  daemonTest('set, show and remove limits', async () => {
    const { id } = await cluster().createVolume('web', '4M');
    const page = await openDashboard(browser(), cluster(), { route: `#/volumes/${id}` });
    const save = async (values: Record<string, string>) => {
      for (const [name, value] of Object.entries(values)) await field(page, name).fill(value);
      await button(page.getByRole('dialog'), 'Save').click();
    };
    await chooseFromMenu(page, 'Limit I/O');
    await save({ IOPS: 'many' });
    await sees(page.getByRole('dialog'), 'is not a count');
    await expectAccessible(page);
    await save({ IOPS: '500', Bandwidth: '20 MiB/s', Burst: '30s' });
    await sees(card(page, 'Details'), /500 IOPS, 20.*MiB\/s, burst 30 s/);
    await chooseFromMenu(page, 'Limit I/O');
    expect(await field(page, 'Bandwidth').inputValue()).toBe('20M');
    await save({ IOPS: '', Bandwidth: '' });
    await sees(page, 'web has no I/O limits.');
    expect(await cluster().info('web')).not.toHaveProperty('limits');
  });
});
