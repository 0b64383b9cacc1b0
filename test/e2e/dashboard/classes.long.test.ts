/** Storage classes in the dashboard. */
import { randomBytes } from 'node:crypto';
import { expect } from 'vitest';
import { createClassPools } from '../../../chaos/ceph/class-pools.ts';
import { CLASS_POOLS, startManager } from '../../../chaos/ceph/cluster.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { expectAccessible, openDashboard, shareBrowser } from '../support/browser.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { button, card, sees } from '../support/volume-pages.ts';

requireTools(['chromium', ...CEPH_TOOLS, 'ceph-mgr'])('the dashboard with storage classes', () => {
  const cluster = shareCluster({ store: 'rados', nodes: 1 });
  const browser = shareBrowser();

  daemonTest('shows their space, creates a volume in one, and follows its move', async () => {
    const ceph = await sharedCeph();
    await Promise.all([startManager(ceph), createClassPools(ceph, CLASS_POOLS.cold)]);
    await cluster().json('class', 'create', 'cold', '--pool', CLASS_POOLS.cold, '--s3-name', 'STANDARD_IA');
    const page = await openDashboard(browser(), cluster(), { route: '#/volumes' });
    const visit = (route: string) => page.goto(new URL(route, page.url()).href);
    await button(page, 'Create volume').first().click();
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Name').fill('db');
    await dialog.getByLabel('Storage class').selectOption('cold');
    await button(dialog, 'Create').click();
    await sees(card(page, 'Details'), 'cold');
    expect(await cluster().info('db')).toHaveProperty('class', 'cold');

    const client = await NbdClient.connect(cluster().uri('db', 'n1'));
    await client.write(0, randomBytes(32 << 20));
    await client.close();
    const body = { class: 'default', bytesPerSecond: 64 << 10 };
    await cluster().admin('n1').request('moveVolume', { name: 'db', body });
    await sees(page, 'Moving to class default.');
    await sees(page, 'of 8 blocks are done');
    await expectAccessible(page);

    await visit('#/volumes');
    await sees(page.getByRole('table'), 'default (moving)');
    await visit('#/space');
    await sees(card(page, 'Storage classes'), 'STANDARD_IA');
    await sees(page, 'Largest consumers');
    await expectAccessible(page);
    await visit('#/');
    await sees(card(page, 'Capacity'), 'cold');
    await expectAccessible(page);
  });
});
