/** The writers of a volume in the dashboard. */
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { expectAccessible, openDashboard, shareBrowser } from '../support/browser.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { button, card, chooseFromMenu, sees } from '../support/volume-pages.ts';

requireTools(['chromium'])("a volume's page", () => {
  const cluster = shareCluster({ nodes: 1 });
  const browser = shareBrowser();

  daemonTest('names a refused client, and allows many writers', async () => {
    const { id } = await cluster().createVolume('web', '4M');
    const connect = () => NbdClient.connect(cluster().uri('web', 'n1'));
    await (await connect()).write(0, new Uint8Array(4096));
    await cluster().json('volume', 'disconnect', 'web');
    const client = await connect();
    await expect(client.write(0, new Uint8Array(4096))).rejects.toThrow();

    const page = await openDashboard(browser(), cluster(), { route: `#/volumes/${id}` });
    await sees(page, 'A writer was refused');
    await sees(card(page, 'Clients'), 'Refused');
    await expectAccessible(page);
    await chooseFromMenu(page, 'Allow many writers');
    await button(page.getByRole('dialog'), 'Allow many writers').click();
    await sees(card(page, 'Details'), 'Many');
    expect(await cluster().info('web')).toHaveProperty('manyWriters', true);
    await client.close();
  });
});
