/** A standby and its superseded primary, in Chromium. */
import { randomBytes } from 'node:crypto';
import { renameSync } from 'node:fs';
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { openDashboard, shareBrowser } from '../support/browser.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { expectPresentable, visit } from '../support/dashboard-pages.ts';
import { createMirroredVolume, follow, MIRROR, mirror, runMirror, switchAway } from '../support/standby.ts';

const HOSTILE = '<img src=x onerror=alert(1)>';
const SOON = { timeout: 60_000 };

requireTools(['chromium'])('the pages of two sites', () => {
  const browser = shareBrowser();

  daemonTest('show the standby, its promotion and the superseded schedule', async () => {
    const [primary, standby] = await Promise.all([startCluster({ nodes: 1 }), startCluster({ nodes: 1 })]);
    const [old, { request }] = [primary.admin('n1'), standby.admin('n1')];
    const target = `${temporaryDirectory()}/target`;
    await createMirroredVolume(primary, HOSTILE);
    await mirror(primary, target);
    let page = await openDashboard(browser(), standby, { route: '#/schedules' });
    const card = page.getByRole('region', { name: 'Standby' });
    const expectBothWidths = async () => {
      await expectPresentable(page, 375, 'dark');
      await expectPresentable(page, 1440, 'light');
    };
    await page.getByText('No schedules yet').waitFor();
    expect(await card.count()).toBe(0);

    await follow(standby, target);
    const { appliedRun } = await request('standbyStatus');
    for (const text of [/^Following$/, appliedRun!, HOSTILE]) await card.getByText(text).waitFor(SOON);
    await card.getByRole('link', { name: target }).click();
    await page.getByRole('heading', { name: 'Backups', exact: true }).waitFor();
    await card.getByText('Lag', { exact: true }).waitFor();
    await expectBothWidths();

    await visit(page, '#/schedules');
    renameSync(target, `${target}-away`);
    await request('syncStandby');
    await card.getByText('Failing', { exact: true }).waitFor(SOON);
    await request('promoteStandby', { body: {} });
    for (const text of ['Promotion unfinished', '1 volume without a backup', 'no record of the promotion'])
      await card.getByText(text).waitFor(SOON);
    await expectBothWidths();
    await visit(page, '#/jobs');
    await page.getByRole('button', { name: 'Details of Standby promotion' }).click();
    await page.getByRole('dialog').getByText('1 volume', { exact: true }).waitFor();
    await expectBothWidths();

    renameSync(`${target}-away`, target);
    await expect.poll(() => request('standbyStatus'), SOON).toMatchObject({ promotion: { recorded: true } });
    await old.request('runSchedule', { name: MIRROR });
    page = await openDashboard(browser(), primary, { route: '#/schedules' });
    await page.getByText('Superseded', { exact: true }).waitFor(SOON);
    await page.getByText(`has promoted its standby of ${MIRROR}`).waitFor();
    await expectBothWidths();
    await mirror(standby, target);
    await follow(primary, target);
    await page.getByText('This cluster is now its standby').waitFor(SOON);
    expect(await page.getByText('fail back with').count()).toBe(0);
    for (const name of [`Actions for ${MIRROR}`, 'Resume', 'Resume anyway'])
      await page.getByRole('button', { name, exact: true }).click();
    await page.getByText('Superseded', { exact: true }).waitFor({ state: 'detached' });
    expect(await old.request('scheduleInfo', { name: MIRROR })).toMatchObject({ paused: false });
  });

  daemonTest('show a replaced volume until it is accepted', async () => {
    const [primary, standby] = await Promise.all([startCluster({ nodes: 1 }), startCluster({ nodes: 1 })]);
    await switchAway(primary, standby);
    const { replacedVolumes } = await primary.admin('n1').request('promoteStandby', { body: {} });
    const { name } = replacedVolumes![0]!;
    const page = await openDashboard(browser(), primary, { route: '#/volumes?state=replaced' });
    await page.getByRole('row', { name }).getByText('Replaced', { exact: true }).waitFor(SOON);
    await page.getByRole('link', { name, exact: true }).click();
    const notice = page.getByText('This volume was replaced');
    await notice.waitFor(SOON);
    await expectPresentable(page, 375, 'dark');
    await expectPresentable(page, 1440, 'light');
    await page.getByRole('button', { name: 'Accept' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Accept' }).click();
    await notice.waitFor({ state: 'detached', ...SOON });
    expect(await primary.info(name)).not.toHaveProperty('replaced');
  });

  daemonTest('show a first copy on the overview, at a bandwidth that can be changed', async () => {
    const [primary, standby] = await Promise.all([startCluster({ nodes: 1 }), startCluster({ nodes: 1 })]);
    const target = `${temporaryDirectory()}/target`;
    const limit = (bandwidth: string) =>
      standby.json('standby', 'follow', '--from', target, '--schedule', MIRROR, '--bandwidth', bandwidth);
    await createMirroredVolume(primary);
    await mirror(primary, target);
    await follow(standby, target);
    expect(await limit('128K')).toMatchObject({ bytesPerSecond: 128 << 10 });
    const body = { name: HOSTILE, size: 32 << 20, labels: { site: MIRROR, vm: 'new' } };
    const { id } = await primary.admin('n1').request('createVolume', { body });
    const guest = await NbdClient.connect(primary.uri(`id:${id}`, 'n1'));
    for (let offset = 0; offset < body.size; offset += 1 << 20) await guest.write(offset, randomBytes(1 << 20));
    await guest.flush();
    await guest.close();
    await runMirror(primary);

    const page = await openDashboard(browser(), standby, { route: '#/' });
    const card = page.getByRole('region', { name: 'Standby' });
    await card.getByText('This cluster is a standby').waitFor(SOON);
    await card.getByText(/^\d.* MiB of 32(\.0)? MiB/).waitFor(SOON);
    expect(await card.getByText('First copy', { exact: true }).count()).toBe(2);
    for (const route of ['#/', '#/schedules']) {
      await visit(page, route);
      await card.getByRole('progressbar').waitFor();
      await expectPresentable(page, 375, 'dark');
      await expectPresentable(page, 1440, 'light');
    }
    await limit('0');
    await card.getByText('Following', { exact: true }).waitFor(SOON);
    await card.getByRole('progressbar').waitFor({ state: 'detached', ...SOON });
  });
});
