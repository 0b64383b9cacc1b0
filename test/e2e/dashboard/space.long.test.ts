/** The Space and Accounts pages in Chromium, on a real cluster. */
import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import type { AccountView } from '../../../src/api/admin.ts';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { expectAccessible, openDashboard, shareBrowser } from '../support/browser.ts';
import { shareCluster } from '../support/cluster.ts';
import { inspect } from '../support/files-page.ts';
import { isGatewayUp } from '../support/object-clients.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1024 ** 2;
const HOSTILE = '<img src=x onerror=alert(1)>&label=#';
const POLL = { timeout: 60_000 };
const TEST = { timeout: 180_000 };

requireTools(['chromium'])('the dashboard', () => {
  const cluster = shareCluster({ nodes: 1 });
  const browser = shareBrowser();
  const client = () => new AdminClient(cluster().node('n1').adminSocket, systemClock);

  it('shows what uses the space, by volume, account and label', TEST, async () => {
    const api = client().request;
    await api('createVolume', { body: { name: HOSTILE, size: 64 * MIB, account: 'shop', labels: { team: HOSTILE } } });
    const volume = await NbdClient.connect(cluster().uri(HOSTILE, 'n1'));
    await volume.write(0, randomBytes(20 * MIB));
    await api('snapshotVolume', { name: HOSTILE, body: { name: 'monday' } });
    await volume.write(0, randomBytes(12 * MIB));
    await volume.close();
    const page = await openDashboard(browser(), cluster(), { route: '#/space' });
    const cells = (name: string) => page.getByRole('row').filter({ hasText: name }).getByRole('cell').allInnerTexts();
    const expectRow = (name: string, ...figures: unknown[]) =>
      expect.poll(async () => (await cells(name)).slice(1, 4), POLL).toEqual(figures);
    const eight = expect.stringMatching(/^8(\.0\d)? MiB$/);
    await expectRow('monday', 'Snapshot', '12 MiB', eight);
    expect(await page.getByRole('region', { name: 'Store' }).textContent()).toMatch(/Total\s*32(\.1)? MiB/);
    await page.getByText(/including a reserve of [1-9][\d.]* [KM]iB/).waitFor();
    await expectAccessible(page);

    await page.getByRole('button', { name: 'Accounts' }).click();
    await expectRow('shop', '2', expect.stringMatching(/^32(\.1)? MiB$/), '0 B');
    await api('removeVolume', { name: 'monday' });
    await page.getByRole('button', { name: 'Measure again' }).click();
    const twenty = expect.stringMatching(/^20(\.1)? MiB$/);
    await expectRow('shop', '1', twenty, '0 B');

    await page.getByRole('button', { name: 'Labels' }).click();
    await page.getByLabel('Label key').fill('team');
    await page.keyboard.press('Enter');
    await expectRow(HOSTILE, '1', twenty, '0 B');
    await expectAccessible(page);
    await page.getByRole('link', { name: HOSTILE }).click();
    expect(new URLSearchParams(new URL(page.url()).hash.split('?')[1]).get('label')).toBe(`team=${HOSTILE}`);
  });

  it('creates an account whose key works, sets its quota, replaces the key and purges it', TEST, async () => {
    const page = await openDashboard(browser(), cluster(), { route: '#/accounts' });
    const dialog = page.getByRole('dialog');
    const choose = async (subject: string, action: string) => {
      await page.getByRole('button', { name: `Actions for ${subject}`, exact: true }).click();
      await page.getByRole('button', { name: action }).click();
    };
    const takeKey = async () => {
      await dialog.getByText('It is shown only once').waitFor();
      await inspect(page, 'account-keys', dialog);
      const [user = '', key = '', filesUrl = '', url = ''] = await dialog.locator('pre').allInnerTexts();
      await dialog.getByRole('button', { name: 'Done' }).click();
      await eventually('the object gateway runs', () => isGatewayUp(url));
      expect((await fetch(filesUrl)).headers.get('content-type')).toContain('text/html');
      return async () => (await fetch(url, { headers: { 'x-auth-user': user, 'x-auth-key': key } })).status;
    };
    const account = async (): Promise<AccountView | undefined> =>
      (await client().request('listAccounts')).find(({ account }) => account === '007');

    await page.getByRole('button', { name: 'Create account' }).click();
    await dialog.getByLabel('Account', { exact: true }).fill('no/such');
    await page.keyboard.press('Enter');
    await dialog.getByRole('alert').getByText('an account name is').waitFor();
    await dialog.getByLabel('Account', { exact: true }).fill('007');
    await page.keyboard.press('Enter');
    const withFirstKey = await takeKey();
    await expect.poll(withFirstKey, POLL).toBe(200);

    await choose('007', 'Edit quota');
    await dialog.getByLabel('Size').fill('1.5 GiB');
    await page.keyboard.press('Enter');
    await page.getByText('0% of 1.5 GiB').waitFor();
    expect(await account()).toMatchObject({ quotaBytes: 1536 * MIB, quotaObjects: null });
    await expectAccessible(page);

    await choose('007:admin', 'Replace key');
    await dialog.getByRole('button', { name: 'Replace' }).click();
    await expect.poll(await takeKey(), POLL).toBe(200);
    expect(await withFirstKey()).toBe(401);

    await choose('007', 'Add user');
    await dialog.getByLabel('User', { exact: true }).fill('anna');
    await dialog.getByLabel('Rights').selectOption('member');
    await dialog.getByRole('button', { name: 'Add' }).click();
    await takeKey();
    await page.getByRole('row').filter({ hasText: '007:anna' }).getByText('Member').waitFor();
    await choose('007:anna', 'Remove');
    await dialog.getByRole('button', { name: 'Remove' }).click();
    await expect.poll(account, POLL).toMatchObject({ users: 1 });

    await choose('007', 'Purge');
    await dialog.getByLabel('Type 007 to confirm').fill('007');
    await page.keyboard.press('Enter');
    await page.getByText('Purged 007.').waitFor();
    expect(await account()).toBeUndefined();
  });
});
