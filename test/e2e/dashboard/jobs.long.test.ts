/** The Jobs page, in Chromium. */
import { randomBytes } from 'node:crypto';
import { expect } from 'vitest';
import { requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { requireTools } from '../../support/tools.ts';
import { expectAccessible, openDashboard, shareBrowser } from '../support/browser.ts';
import { startCli } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { reconfigure, runningJob, startStalledImport } from '../support/jobs.ts';

const HOSTILE = '<img src=x onerror=alert(1)>';

requireTools(['chromium'])('the Jobs page', () => {
  const browser = shareBrowser();

  daemonTest('shows progress and results, cancels jobs, and starts GC and a scrub', async () => {
    const cluster = await startCluster({ nodes: 1 });
    // At these rates, the scrub and the last GC cycle take a minute or more.
    await reconfigure(
      cluster,
      () => '[scrub]\nbytesPerSecond = 1048576\n[gc]\nintervalMs = 0\nmaxOperationsPerSecond = 1',
    );
    const page = await openDashboard(browser(), cluster, { route: '#/jobs' });
    const row = (table: string, text: string) =>
      page.getByRole('table', { name: table }).getByRole('row').filter({ hasText: text });
    const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
    const cancel = async (title: string) => {
      await click(`Cancel ${title}`);
      await click('Stop job');
      await row('Finished jobs', title).filter({ hasText: 'Cancelled' }).waitFor();
    };
    await page.getByText('No job is running').waitFor();
    await expectAccessible(page);

    await click('Start garbage collection');
    await row('Finished jobs', 'Garbage collection').filter({ hasText: 'Done' }).waitFor();
    await click('Details of Garbage collection');
    await page.getByRole('dialog').getByText('0 B in 0 objects').waitFor();
    await expectAccessible(page);
    await page.keyboard.press('Escape');

    const importing = startStalledImport(cluster, HOSTILE);
    await row('Running jobs', `Import of ${HOSTILE}`)
      .filter({ hasText: /[12] MiB/ })
      .waitFor();
    await expectAccessible(page);
    await cancel(`Import of ${HOSTILE}`);
    expect(await importing.ended).toMatchObject({ status: 1, stderr: expect.stringContaining('was cancelled by') });

    const service = await serveObjects(cluster, 'box');
    await requestObject(service, 0, 'box/data', { method: 'PUT', body: randomBytes(64 << 20), timeoutMs: 60_000 });
    await click('Start scrub');
    await runningJob(cluster, 'scrub');
    await cancel('Scrub');
    expect(await cluster.admin('n1').request('scrubStatus')).toMatchObject({
      running: null,
      canceledAt: expect.any(String),
    });

    const garbage = startCli(cluster, 'volume', 'import', '--block-size', '64K', '--format', 'raw', '-', 'garbage');
    garbage.child.stdin!.end(randomBytes(8 << 20));
    expect((await garbage.ended).status).toBe(0);
    await cluster.json('volume', 'rm', 'garbage');
    const collecting = startCli(cluster, 'gc', 'run');
    await cancel('Garbage collection');
    expect(await collecting.ended).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('(gc) was cancelled by'),
    });

    await cluster.cli(['volume', 'check', 'missing']);
    await cluster.createVolume('sound', '1M');
    for (let count = 0; count < 100; count++) await cluster.admin('n1').request('checkVolume', { name: 'sound' });
    await page.getByText('Among the latest 100 jobs').waitFor();
    await row('Finished jobs', 'Check of missing').waitFor({ state: 'detached' });
    await click('Problems');
    await click('Details of Check of missing');
    await page.getByRole('dialog').getByText("There is no volume or snapshot 'missing'").waitFor();
    expect(await page.getByRole('table', { name: 'Finished jobs' }).locator('tbody tr').count()).toBe(1);
  });
});
