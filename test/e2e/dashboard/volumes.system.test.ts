/** The volume pages of the dashboard, in Chromium, on real daemons. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect } from 'vitest';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { expectAccessible, openDashboard, shareBrowser } from '../support/browser.ts';
import { pipeline, qemuIo, temporaryDirectory } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { Keyboard } from '../support/keyboard.ts';
import { run } from '../support/processes.ts';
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

const MIB = 1 << 20;
const MARKUP = `<img src=x onerror=alert(1)> '"&amp; $(exit 1) \`exit 1\` %2F #? ]]> 😀`;

requireTools(['chromium', 'qemu-io', 'python3'])('the volume pages', () => {
  const cluster = shareCluster();
  const browser = shareBrowser();
  const admin = () => cluster().admin('n1');
  const create = (name: string, labels = {}) => admin().request('createVolume', { body: { name, size: MIB, labels } });
  const namesWith = async (search: string) =>
    (await admin().request('listVolumes', { query: { search } })).map(({ name }) => name);
  const dialogOf = (page: Page) => page.getByRole('dialog');

  daemonTest("a volume's life cycle needs only the keyboard", async () => {
    const page = await openDashboard(browser(), cluster());
    const keys = new Keyboard(page);
    const dialog = dialogOf(page);
    const fromMenu = async (menu: string, item: string) => {
      await keys.press(button(page, menu));
      await keys.press(button(page.locator(':popover-open'), item));
    };
    const submit = async (action: string, result: string | RegExp) => {
      await keys.reach(button(dialog, action));
      await expectAccessible(page);
      await page.keyboard.press('Enter');
      await sees(page, result);
    };
    await keys.press(link(page.getByRole('navigation', { name: 'Main' }), 'Volumes'));
    await keys.press(button(page, 'Create volume'));
    await keys.type(field(page, 'Name'), 'disk');
    await keys.type(field(page, 'Size'), '10GB');
    await submit('Create', "'10GB' is ambiguous");
    await keys.type(field(page, 'Size'), '7.5 MiB');
    await page.keyboard.press('Enter');
    await heading(page, 'disk').waitFor();
    await qemuIo(cluster().uri('disk', 'n1'), 'write -P 1 0 64k');

    await keys.press(button(page, 'Resize'));
    await keys.type(field(page, 'Size'), '16M');
    await submit('Resize', 'Resized disk to 16 MiB');
    expect(await page.locator(':focus').textContent()).toBe('Resize');
    await keys.press(button(page, 'Snapshot'));
    await keys.type(field(page, 'Snapshot name'), 'disk@1');
    await submit('Take snapshot', 'Created snapshot disk@1');
    await keys.press(button(card(page, 'Details'), 'Edit labels'));
    await keys.type(field(page, 'Labels'), 'tier=007\nnote=a=b');
    await submit('Save', 'Saved the labels');
    await qemuIo(cluster().uri('disk', 'n1'), 'write -P 2 0 64k');
    await keys.press(button(page, 'Measure'));
    await sees(card(page, 'Space'), /^Measured /);
    await fromMenu('Actions for disk@1', 'Revert to it');
    await submit('Revert', 'Reverted disk to disk@1');
    await qemuIo(cluster().uri('disk', 'n1'), 'read -P 1 0 64k');

    await keys.press(button(page, 'Migrate'));
    await keys.reach(field(page, 'New owner'));
    await page.keyboard.type('n3');
    await submit('Migrate', 'owned by n3');
    await fromMenu('More actions', 'Check');
    await submit('Check', 'is intact');
    await keys.press(button(dialog, 'Done'));
    await fromMenu('More actions', 'Rename');
    await keys.type(field(page, 'New name'), 'disk-a');
    await submit('Rename', 'Renamed disk to disk-a');
    await heading(page, 'disk-a').waitFor();
    await expectAccessible(page);
    const labels = { tier: '007', note: 'a=b' };
    expect(await cluster().info('disk-a')).toMatchObject({ size: 16 * MIB, owner: { node: 'n3' }, labels });

    await fromMenu('Actions for disk@1', 'Clone');
    await keys.type(field(page, 'Name'), 'disk-b');
    await submit('Clone', 'Created volume disk-b');
    await heading(page, 'disk-b').waitFor();
    await keys.press(link(page, 'Family tree'));
    const tree = page.getByRole('list', { name: 'Family tree' });
    await link(tree.locator('ul ul'), 'disk-b').waitFor();
    await expectAccessible(page);
    await keys.press(link(tree, 'disk-a'));
    await fromMenu('More actions', 'Remove');
    await keys.type(field(page, 'Type disk-a to confirm'), 'disk');
    await submit('Remove', 'does not match');
    await keys.type(field(page, 'Type disk-a to confirm'), 'disk-a\n');
    await heading(page, 'Volumes').waitFor();

    await page.keyboard.type('/disk');
    await expectRows(page, ['disk-b']);
    await keys.press(button(page, 'All'));
    await expectRows(page, ['disk-b', 'disk@1']);
    await keys.press(checkbox(page, 'disk-b'), 'Space');
    await keys.press(button(page, 'Remove'));
    await keys.reach(button(dialog, 'Remove'));
    expect(await dialog.getByRole('textbox').count()).toBe(0);
    await page.keyboard.press('Enter');
    await expectRows(page, ['disk@1']);
    expect(await namesWith('disk')).toEqual(['disk@1']);
  });

  longOnly(daemonTest)('names and labels stay text, and the snippets work whatever the name', async () => {
    const odd = ['--help', '..', '__proto__', 'a\u202eb', 'a\uffffb'];
    const { id } = await create(MARKUP, { odd: MARKUP, constructor: 'x' });
    for (const name of odd) await create(name, { odd: MARKUP });
    await qemuIo(cluster().uri(MARKUP, 'n1'), 'write -P 7 0 4k');
    const context = { permissions: ['clipboard-read', 'clipboard-write'] };
    const page = await openDashboard(browser(), cluster(), { route: '#/volumes', context });
    const expectNoMarkup = async () => expect(await page.locator('img, [onerror]').count()).toBe(0);
    await page.getByRole('searchbox').fill(MARKUP);
    const shown = ['--help', '..', MARKUP, '__proto__', 'a<U+202E>b', 'a\uffffb'];
    await expectRows(page, shown);
    await page.reload();
    await expectRows(page, shown);
    await checkbox(page, 'all').check();
    await button(page, 'Snapshot').click();
    await sees(dialogOf(page), MARKUP);
    await field(page, 'Suffix').fill('<img src=x>');
    await page.keyboard.press('Enter');
    await sees(dialogOf(page), '6 of 6 done.');
    await sees(dialogOf(page), `Created ${MARKUP}@<img src=x>.`);
    await expectNoMarkup();
    await page.keyboard.press('Escape');

    const copy = async (use: string) => {
      await button(card(page, 'Connect'), use).click();
      await page.evaluate("navigator.clipboard.writeText('')");
      await card(page, 'Connect').getByRole('button', { name: /^Cop/ }).click();
      return page.evaluate<string>('navigator.clipboard.readText()');
    };
    const words = async (text: string) => (await run('sh', ['-c', `printf '%s\\n' ${text}`])).split('\n');
    const exported = join(temporaryDirectory(), 'exported');
    await link(page, MARKUP).click();
    await heading(page, MARKUP).waitFor();
    const [, blockdev] = await words(await copy('QEMU'));
    expect(JSON.parse(blockdev!).export).toMatch(/^guest\//);
    expect(await copy('libvirt'), 'an old libvirt does not reconnect').not.toContain('guest/');
    await qemuIo(`json:{"file":${blockdev}}`, 'read -P 7 0 4k');
    await qemuIo(await copy('URI'), 'read -P 7 0 4k');
    expect((await words(await copy('Device'))).slice(0, 4)).toEqual(['archipelago', 'volume', 'map', MARKUP]);
    const exporting = await pipeline(cluster(), `mkdir "$1" && cd "$1" && ${await copy('Export')}`, exported);
    expect(exporting).toMatchObject({ status: 0 });
    await qemuIo(join(exported, `volume-${id}.raw`), 'read -P 7 0 4k');
    const sourceOf = async (xml: string) => {
      writeFileSync(`${exported}.xml`, xml);
      const program = 'import sys, xml.etree.ElementTree as x; print(x.parse(sys.argv[1]).find("source").get("name"))';
      return (await run('python3', ['-X', 'utf8', '-c', program, `${exported}.xml`])).trimEnd();
    };
    expect(await sourceOf(await copy('libvirt'))).toBe(MARKUP);

    await link(card(page, 'Details'), `odd=${MARKUP}`).waitFor();
    await button(page, 'Resize').click();
    await field(page, 'Size').fill('2M');
    await page.keyboard.press('Enter');
    await sees(page.getByRole('status'), `Resized ${MARKUP} to`);
    await chooseFromMenu(page, 'Remove');
    await sees(dialogOf(page), MARKUP);
    await expectNoMarkup();
    await page.keyboard.press('Escape');
    await link(page, 'Family tree').click();
    await link(page, `${MARKUP}@<img src=x>`).waitFor();
    await expectNoMarkup();

    for (const name of ['--help', '..', 'a\uffffb']) {
      const [volume] = await admin().request('listVolumes', { query: { search: name, kind: 'volume' } });
      await page.goto(page.url().replace(/#.*/, `#/volumes/${volume!.id}`));
      await heading(page, name).waitFor();
      expect(await sourceOf(await copy('libvirt'))).toBe(`id:${volume!.id}`);
    }
  });

  longOnly(daemonTest)('bulk actions show each result, and touch only the chosen rows', async () => {
    const names = ['bulk-a', 'bulk-b', 'bulk-busy', 'bulk-reborn'];
    for (const name of names) await create(name);
    await attach(cluster(), 'bulk-busy', 'n2');
    const page = await openDashboard(browser(), cluster(), { route: '#/volumes?search=bulk' });
    const dialog = dialogOf(page);
    await checkbox(page, 'all').check();
    await page.getByRole('searchbox').fill('bulk-b');
    await expectRows(page, ['bulk-b', 'bulk-busy']);
    await page.getByRole('searchbox').fill('bulk');
    await expectRows(page, names);
    await sees(page, '2 selected');
    await expectAccessible(page);

    await button(page, 'Label').click();
    await field(page, 'Labels').fill('batch=1');
    await expectAccessible(page);
    await button(dialog, 'Label').click();
    await sees(dialog, '2 of 2 done.');
    await button(dialog, 'Close').click();
    expect(await admin().request('countVolumes', { query: { label: 'batch=1' } })).toEqual({ total: 2 });
    await button(page, 'Migrate').click();
    await field(page, 'New owner').selectOption('n3');
    await button(dialog, 'Migrate').click();
    await sees(dialog, '2 of 2 done.');
    await button(dialog, 'Close').click();
    expect(await cluster().owner('bulk-busy')).toBe('n3');

    await checkbox(page, 'all').check();
    await button(page, 'Remove').click();
    await field(page, 'Type remove 4 to confirm').fill('remove 4');
    await admin().request('removeVolume', { name: 'bulk-reborn' });
    await create('bulk-reborn');
    await admin().request('renameVolume', { name: 'bulk-a', body: { name: 'bulk-renamed' } });
    await create('bulk-a');
    await page.keyboard.press('Enter');
    await sees(dialog, '2 of 4 done, 2 failed.');
    expect(await dialog.locator('tbody tr').allTextContents()).toEqual([
      expect.stringMatching(/^bulk-busyFailed.*client/),
      expect.stringMatching(/^bulk-rebornFailedThere is no volume/),
      expect.stringMatching(/^bulk-aDone/),
      expect.stringMatching(/^bulk-bDone/),
    ]);
    await expectAccessible(page);
    expect(await namesWith('bulk')).toEqual(['bulk-a', 'bulk-busy', 'bulk-reborn']);
    await button(dialog, 'Close').click();
    await expectRows(page, ['bulk-a', 'bulk-busy', 'bulk-reborn']);
    await sees(page, '1 selected');
  });
});
