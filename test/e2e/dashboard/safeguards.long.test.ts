/** What the dashboard shows and refuses when its state changes under it, or its input is ambiguous. */
import { randomBytes } from 'node:crypto';
import { appendFileSync, globSync, rmSync } from 'node:fs';
import type { Page } from 'playwright-core';
import { expect, it } from 'vitest';
import { loadConfig } from '../../../src/daemon/config.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { DISK_TOOLS } from '../../support/overcommitted-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { openDashboard, openPage, shareBrowser } from '../support/browser.ts';
import { shareCluster } from '../support/cluster.ts';
import { visit } from '../support/dashboard-pages.ts';
import { freeze, ownDisk, restart } from '../support/health/fault.ts';
import { button, card, chooseFromMenu, field, heading, sees } from '../support/volume-pages.ts';

const MIB = 1 << 20;

requireTools(['root', 'chromium', 'fsfreeze', ...DISK_TOOLS])('the dashboard', () => {
  const cluster = shareCluster({ prepare: ownDisk('hung') });
  const browser = shareBrowser();
  const open = (route: string) => openDashboard(browser(), cluster(), { route, args: ['--node', 'n1'] });
  const admin = () => cluster().admin('n1');
  const create = (name: string) => admin().request('createVolume', { body: { name, size: 64 * MIB } });

  async function submit(page: Page, action: string, fields: Record<string, string> = {}): Promise<void> {
    for (const [label, value] of Object.entries(fields)) await field(page, label).fill(value);
    await button(page.getByRole('dialog'), action).click();
  }

  async function write(volume: string, node: string): Promise<void> {
    const client = await NbdClient.connect(cluster().uri(volume, node));
    await client.write(0, randomBytes(MIB));
    await client.flush();
    await client.close();
  }

  it('issues no key for an existing account, and words errors for its forms', async () => {
    await admin().request('addUser', { body: { account: 'lab', user: 'anna' } });
    const page = await open('#/accounts');
    await button(page, 'Create account').click();
    await submit(page, 'Create', { Account: 'lab' });
    await sees(page, /^Account "lab" already exists. Choose another account name.$/);
    expect(await admin().request('listUsers')).toHaveLength(1);
    await page.keyboard.press('Escape');

    await visit(page, '#/volumes');
    await button(page, 'Create volume').first().click();
    await submit(page, 'Create', { Name: 'a/b', Size: '1G' });
    await sees(page, /^The name has a "\/". A name is .* characters.$/);
    await submit(page, 'Create', { Name: 'db ' });
    await sees(page, 'The name "db " ends with a space');
    await page.getByText('More options').click();
    await submit(page, 'Create', { Name: 'db', Labels: 'tier = gold ' });
    await heading(page, 'db').waitFor();
    await button(page, 'Resize').click();
    await submit(page, 'Resize', { Size: '+1G' });
    await sees(page, 'Resized db to 2 GiB');
    expect(await admin().request('volumeInfo', { name: 'db' })).toMatchObject({ labels: { tier: 'gold' } });
  });

  it('gives up on a backup target that hangs', async () => {
    const target = `${cluster().directory}/hung`;
    await freeze(target);
    const page = await open('#/schedules');
    await button(page, 'Create schedule').first().click();
    await submit(page, 'Create', { Name: 'nightly', Label: 'tier=gold', 'Backup target': target });
    await page.getByText(/Check that .* responds/).waitFor({ timeout: 90_000 });
    expect(await admin().request('listSchedules')).toEqual([]);
    await submit(page, 'Create', { 'Backup target': '', Keep: '' });
    await sees(page, 'Give “Keep”, “Keep daily”');
  });

  it('words a wrong token for the sign-in page', async () => {
    const file = `${cluster().directory}/n3/node.toml`;
    const address = `${loadConfig(file).objects!.host}:19999`;
    await restart(cluster(), 'n3', () => appendFileSync(file, `\n[http]\nlisten = "${address}"\n`));
    const page = await openPage(browser(), `http://${address}`);
    await page.getByLabel('Token', { exact: true }).fill('wrong');
    await page.keyboard.press('Enter');
    await sees(page, 'This token is wrong, has expired or was revoked');
  });

  it('names the caller of a manual run, and files quotas under users', async () => {
    await admin().request('createSchedule', { body: { name: 'hourly', all: true, cron: '@yearly', keep: 1 } });
    await admin().request('addUser', { body: { account: 'team', user: 'admin' } });
    await admin().request('setQuota', { account: 'team', body: { objects: 5 } });
    await admin().request('runSchedule', { name: 'hourly' });
    const page = await open('#/jobs');
    await button(page, 'Details of Scheduled run of hourly').click();
    await sees(page.getByRole('dialog'), 'admin socket');
    await sees(page.getByRole('dialog'), /^Done$/);
    await submit(page, 'Close');
    await visit(page, '#/events?kind=access');
    await sees(page, 'account.quotaChanged');
    for (const { name } of await admin().request('listVolumes', { query: { kind: 'snapshot' } }))
      await admin().request('removeVolume', { name });
    await admin().request('removeSchedule', { name: 'hourly' });
  });

  it('quotes an older name and label, which can be backed up, restored and renamed', async () => {
    // Only a restore can still create them.
    const session = await admin().open('beginRestore', { body: { name: 'old ', size: MIB, blockSize: MIB } });
    const settings = {
      accountId: null,
      limits: null,
      protected: false,
      access: [],
      restoredFrom: null,
      hasLoss: false,
    };
    const member = {
      id: session.value.id,
      name: 'old ',
      labels: { tier: 'gold ' },
      createdAt: new Date().toISOString(),
    };
    await admin().request('publishRestore', { body: { members: [{ ...settings, ...member }] } });
    await admin().request('endRestore', { id: member.id });
    const target = `${cluster().directory}/older`;
    await admin().request('createBackup', { body: { volume: 'old ', target } });
    await admin().request('removeVolume', { name: 'old ' });
    const restore = (name: string) =>
      admin().request('restoreBackup', { body: { target, id: 'latest:old ', name, withSettings: true } });
    await expect(restore('new ')).rejects.toMatchObject({ code: 'invalid-argument' });
    const { id } = await restore('old ');

    const page = await open('#/volumes');
    await sees(page, 'tier="gold "');
    await page.getByRole('link', { name: '"old "', exact: true }).click();
    await heading(page, '"old "').waitFor();
    await chooseFromMenu(page, 'Edit labels');
    await submit(page, 'Save', { Labels: 'tier="gold "\nvm=web' });
    await sees(card(page, 'Details'), 'vm=web');
    await chooseFromMenu(page, 'Rename');
    await submit(page, 'Rename', { 'New name': 'old' });
    await heading(page, 'old').waitFor();
    expect(await admin().request('volumeInfo', { name: 'old' })).toMatchObject({ id, labels: { tier: 'gold ' } });
  });

  it('asks again if the trash is turned off during a removal', async () => {
    const { id } = await create('kept');
    await admin().request('setTrashRetention', { body: { retentionMs: 60 * 3_600_000 } });
    const page = await open(`#/volumes/${id}`);
    await chooseFromMenu(page, 'Remove');
    await sees(page, 'It can be undone for 60 h');
    await admin().request('setTrashRetention', { body: { retentionMs: 0 } });
    await submit(page, 'Remove');
    await sees(page, 'It cannot be undone');
    await admin().request('volumeInfo', { name: 'kept' });
    await submit(page, 'Remove');
    await heading(page, 'Volumes').waitFor();
  });

  it('marks damaged backups, and offers no base for a revert', async () => {
    const { id } = await create('disk');
    await write('disk', 'n1');
    for (let count = 0; count < 75; count++)
      await admin().request('snapshotVolume', { name: 'disk', body: { name: `disk@${count}` } });
    const target = `${cluster().directory}/backups`;
    const page = await open(`#/volumes/${id}`);
    await button(page, 'Back up').click();
    await submit(page, 'Back up', { Target: target });
    await sees(page, 'Transferred');
    await sees(page.getByRole('dialog'), /^disk$/);
    await submit(page, 'Close');
    await chooseFromMenu(page, 'Revert');
    await field(page, 'Snapshot').waitFor();
    expect(await field(page, 'Snapshot').locator('option').count()).toBe(1 + 75);
    await page.keyboard.press('Escape');
    await visit(page, '#/');
    await page.locator('div:has(> dt:text-is("Snapshots")) > dd:text-is("75")').waitFor();

    for (const path of globSync(`${target}/chunks/*/*`)) rmSync(path);
    await visit(page, '#/backups');
    await button(page, 'Verify all').click();
    await sees(page, 'Found damage');
    await submit(page, 'Close');
    await sees(page.getByRole('table'), 'Damaged');
    await visit(page, `#/volumes/${id}`);
    await sees(card(page, 'Data protection'), 'has failed its verification');

    await admin().request('createBackup', { body: { volume: 'disk', target } });
    expect(await admin().request('verifyBackups', { body: { target } })).toMatchObject({ ok: true });
    expect(JSON.stringify(await admin().request('listBackups', { query: { target } }))).not.toContain('damaged');
    expect(JSON.stringify(await admin().request('listVolumes', { query: { fields: 'coverage' } }))).not.toContain(
      'damaged',
    );
  });

  it('shows what is unknown after the failure of a node, and warns before its removal', async () => {
    const { id } = await create('written');
    await write('written', 'n2');
    await cluster()
      .admin('n2')
      .open('beginImport', { body: { name: 'imported', size: MIB } });
    const page = await open('#/jobs');
    await button(page, 'Details of Import of imported').click();
    await sees(page.getByRole('dialog'), 'Running');
    await cluster().kill('n2');
    await sees(page.getByRole('dialog'), /^Lost$/);
    await submit(page, 'Close');
    await visit(page, `#/volumes/${id}`);
    await sees(card(page, 'Space'), 'unknown until its next open');

    await visit(page, '#/nodes');
    await button(page, 'Actions for n2').click();
    await button(page.locator(':popover-open'), 'Remove').click();
    await sees(page, 'Without n2, the cluster has only one voter');
    await submit(page, 'Remove', { 'Type n2 to confirm': 'n2' });
    await sees(page, 'Removed n2');
    await visit(page, '#/');
    await sees(page, 'Only one voter');
  });
});
