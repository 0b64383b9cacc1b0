/** The volume pages with clients, locks, doubtful volumes, images, many volumes, lesser roles and a failed node. */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect } from 'vitest';
import { forEachBounded } from '../../../src/base/index.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { requireTools } from '../../support/tools.ts';
import { expectAccessible, openDashboard, openPage, shareBrowser } from '../support/browser.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { objectAccount } from '../support/object-account.ts';
import {
  attach,
  button,
  card,
  checkbox,
  chooseFromMenu,
  expectRows,
  field,
  heading,
  link,
  sees,
} from '../support/volume-pages.ts';
import { Writer } from '../support/writer.ts';

const MIB = 1 << 20;
const BLOCK = new Uint8Array(4096).fill(1);

requireTools(['chromium'])('the volume pages', () => {
  const cluster = shareCluster();
  const browser = shareBrowser();
  const admin = (node = 'n1') => cluster().admin(node);
  const create = (name: string, labels = {}) =>
    admin().request('createVolume', { body: { name, size: 4 * MIB, labels } });
  const open = (route: string) => openDashboard(browser(), cluster(), { route, args: ['--node', 'n1'] });

  async function confirm(page: Page, action: string, result: string): Promise<void> {
    const submit = button(page.getByRole('dialog'), action);
    await submit.waitFor();
    await expectAccessible(page);
    await submit.click();
    await sees(page, result);
  }

  daemonTest('show the load and a migration of a volume as they happen', async () => {
    await create('busy');
    const writer = await Writer.start({ uri: cluster().uri('busy', 'n2'), seed: 1, requestsPerSecond: 50 });
    const page = await open('#/volumes?search=busy');
    await page.locator('tbody td:nth-last-child(2)', { hasText: /^[1-9]/ }).waitFor();
    await page
      .locator('tbody td', { hasText: /^\d.* MiB$/ })
      .nth(1)
      .waitFor();
    await link(page, 'busy').click();
    await sees(card(page, 'Clients'), /\S \(Unix socket n2\//);
    await sees(card(page, 'Latency'), /\d [µm]?s mean/);
    const { epoch } = await cluster().migrate('busy', 'n3');
    await sees(page.getByRole('status'), /n2 to n3/);
    await sees(card(page, 'Details'), `n3, epoch ${epoch}`);
    await expectAccessible(page);
    await writer.stop();
  });

  daemonTest('disconnect one client, break a lock, shrink, and remove a volume that is in use', async () => {
    const { id } = await create('used');
    const [first, second] = [await attach(cluster(), 'used', 'n2'), await attach(cluster(), 'used', 'n3')];
    const page = await open(`#/volumes/${id}`);
    await card(page, 'Clients').getByRole('button', { name: 'Disconnect n2' }).click();
    await confirm(page, 'Disconnect', 'Disconnected 1 client');
    await expect(first.write(0, BLOCK)).rejects.toThrow();
    await second.write(0, BLOCK);

    await admin('n3').request('lockVolume', { name: 'used' });
    await sees(card(page, 'Details'), 'Locked by n3');
    await chooseFromMenu(page, 'Remove');
    await sees(page, 'Break the lock first');
    await button(page, 'Break lock').click();
    await admin('n3').request('unlockVolume', { name: 'used' });
    await admin('n3').request('openVolume', { name: 'used' });
    await confirm(page, 'Break lock', 'The lock has changed');
    await page.keyboard.press('Escape');
    await sees(card(page, 'Details'), 'Exclusive to n3');
    await button(page, 'Break lock').click();
    await confirm(page, 'Break lock', 'The lock of n3 was broken. Clients');
    await expect(second.write(0, BLOCK)).rejects.toThrow();

    const third = await attach(cluster(), 'used', 'n1');
    await button(page, 'Resize').click();
    await field(page, 'Size').fill('1M');
    await page.keyboard.press('Enter');
    await sees(page, 'This destroys the last 3 MiB of used, and leaves 1 MiB.');
    expect(await cluster().info('used')).toMatchObject({ size: 4 * MIB });
    await field(page, 'Type used to confirm').fill('used');
    await confirm(page, 'Shrink', 'Resized used to 1 MiB');

    await chooseFromMenu(page, 'Remove');
    await field(page, 'Type used to confirm').fill('used');
    await confirm(page, 'Disconnect and remove', 'Removed volume used');
    await expect(third.read(0, 512)).rejects.toThrow();
    await create('used');
    await page.goBack();
    await heading(page, 'Volume not found').waitFor();
    await expectAccessible(page);
  });

  daemonTest('do not disconnect the guest of a renamed volume for a removal that would fail', async () => {
    const { id } = await create('former');
    const guest = await attach(cluster(), 'former', 'n1');
    await admin().request('renameVolume', { name: 'former', body: { name: 'renamed' } });
    const page = await open(`#/volumes/${id}`);
    await chooseFromMenu(page, 'Remove');
    await sees(page, 'Stop the guest first');
    await guest.write(0, BLOCK);
  });

  daemonTest('send one request for a double submit, and keep a label that is set meanwhile', async () => {
    const { id } = await create('twice', { a: '1', b: '2' });
    const page = await open(`#/volumes/${id}`);
    const release = Promise.withResolvers<void>();
    let requests = 0;
    await page.route('**/labels', async (route) => {
      requests++;
      await release.promise;
      await route.continue();
    });
    await button(card(page, 'Details'), 'Edit labels').click();
    await field(page, 'Labels').fill('a=1\nc=3');
    await admin().request('labelVolume', { name: 'twice', body: { a: 'changed', d: '4' } });
    await button(page, 'Save').dblclick();
    await page.keyboard.press('Enter');
    release.resolve();
    await sees(page, 'Saved the labels');
    expect(requests).toBe(1);
    expect((await admin().request('volumeInfo', { name: 'twice' })).labels).toEqual({ a: 'changed', c: '3', d: '4' });
  });

  daemonTest('explain a doubtful volume, and accept it', async () => {
    await create('found', { 'archipelago/doubtful': 'it was <b>not</b> verified' });
    const page = await open('#/volumes');
    await page.getByLabel('State').selectOption('Doubtful');
    await expectRows(page, ['found']);
    await link(page, 'found').click();
    await sees(page.getByRole('alert'), 'it was <b>not</b> verified');
    await expectAccessible(page);
    await button(page, 'Accept').click();
    await confirm(page, 'Accept', 'Accepted found');
    await page.getByRole('alert').waitFor({ state: 'detached' });
  });

  daemonTest('page through the clones of a stored image, with the position in the URL', async () => {
    const account = await objectAccount(cluster());
    expect(await account.status('PUT', 'box/os.raw', BLOCK)).toBe(201);
    const page = await open('#/volumes');
    await button(page, 'Clone image').click();
    await field(page, 'Object').fill('/demo/box/os.raw');
    await field(page, 'Name').fill('template');
    await confirm(page, 'Clone', 'Created volume template');
    await admin().request('snapshotVolume', { name: 'template', body: { name: 'template@1' } });
    const names = Array.from({ length: 101 }, (_, place) => `vm-${100 + place}`);
    await forEachBounded(names, 16, async (name) => {
      await admin().request('cloneSnapshot', { name: 'template@1', body: { name } });
    });
    await link(page, 'Family tree').click();
    await link(page, '/demo/box/os.raw').waitFor();
    await link(page, '51 more').click();
    await expectRows(page, names.slice(0, 100));
    await checkbox(page, 'all').check();
    await button(page, 'Next').click();
    await expectRows(page, ['vm-200']);
    await sees(page, 'None selected');
    await page.reload();
    await sees(page, '101–101 of 101');
    await expectAccessible(page);
    await admin().request('removeVolume', { name: 'vm-200' });
    await sees(page, '1–100 of 100');
    await button(page, 'More filters').click();
    await field(page, 'Account').fill('nobody');
    await confirm(page, 'Apply', 'Nothing matches');
    await page.goto(page.url().replace(/#.*/, '#/volumes?kind=wrong'));
    await sees(page.getByRole('alert'), "'kind' in the query");
    await button(page, 'Clear filters').click();
    await link(page, 'template').waitFor();
  });

  daemonTest('offer a reader no change, and an operator none of the changes of an admin', async () => {
    const { id } = await create('roles', { 'archipelago/account': 'demo', tier: 'fast' });
    const config = join(cluster().directory, 'n3', 'node.toml');
    // The cluster has its own loopback address, and its ports begin at 20000.
    const address = `${loadConfig(config).objects!.host}:19999`;
    await cluster().terminate('n3');
    appendFileSync(config, `\n[http]\nlisten = "${address}"\n`);
    await cluster().start('n3');
    await cluster().ready();
    const signIn = async (role: 'reader' | 'operator') => {
      const { token } = await admin().request('createToken', { body: { name: role, role } });
      const page = await openPage(browser(), `http://${address}/#/volumes?search=roles`);
      await page.getByLabel('Token', { exact: true }).fill(token);
      await page.keyboard.press('Enter');
      await expectRows(page, ['roles']);
      return page;
    };
    const buttonsOf = (page: Page) => page.getByRole('main').getByRole('button').allTextContents();
    const reader = await signIn('reader');
    expect(await reader.locator('main button:not(th *, search *)').count()).toBe(0);
    await link(reader, 'roles').click();
    await sees(card(reader, 'Connect'), '-blockdev');
    expect((await buttonsOf(reader)).join()).not.toMatch(/Snapshot|Back up|Resize|Migrate|More|Edit/);

    const operator = await signIn('operator');
    expect(await buttonsOf(operator)).not.toContain('Clone image');
    await checkbox(operator, 'roles').check();
    await button(operator, 'Label').click();
    expect(await field(operator, 'Labels').inputValue()).toBe('tier=fast');
    await field(operator, 'Labels').fill('');
    await confirm(operator, 'Save', 'Saved the labels');
    expect((await admin().request('volumeInfo', { name: `id:${id}` })).labels).toEqual({
      'archipelago/account': 'demo',
    });
    await link(operator, 'roles').click();
    await sees(card(operator, 'Data protection'), 'No schedule covers');
    expect(await buttonsOf(operator)).not.toContain('Back up');
  });

  daemonTest('show the load on a failed node as unknown, and the takeover of its volume', async () => {
    const { id } = await create('orphan');
    await create('orphan-idle');
    const stranded = await create('stranded');
    await (await attach(cluster(), 'stranded', 'n3')).write(0, BLOCK);
    const client = await attach(cluster(), 'orphan', 'n1');
    await client.write(0, BLOCK);
    await cluster().migrate('orphan', 'n3');
    const page = await open(`#/volumes/${id}`);
    await sees(page, 'owned by n3');
    await cluster().kill('n3');
    await client.write(0, BLOCK);
    await sees(page.getByRole('status'), 'n1 took over');
    await sees(page, 'The clients and the I/O on n3 are unknown');
    await page.goto(page.url().replace(/#.*/, '#/volumes?search=orphan-idle'));
    await expectRows(page, ['orphan-idle']);
    expect((await page.locator('tbody td').allTextContents()).slice(-3)).toEqual(['–', '–', '–']);

    await page.goto(page.url().replace(/#.*/, `#/volumes/${stranded.id}`));
    await sees(page, 'clients unknown');
    await sees(card(page, 'Clients'), 'n3 did not respond');
    await chooseFromMenu(page, 'Remove');
    await sees(page.getByRole('dialog'), 'n3 did not respond');
  });
});
