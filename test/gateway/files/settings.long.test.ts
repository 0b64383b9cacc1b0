/** The settings of the files page in Chromium, and real clients with the configurations that it shows. */
import { exec } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import { shareBrowser } from '../../e2e/support/browser.ts';
import { inspect } from '../../e2e/support/files-page.ts';
import { requireTools } from '../../support/tools.ts';
import { inspectFailure, press, see, seeGone, snippetOf, submit } from './controls.ts';
import { startSite } from './site.ts';

/** Returns a shell with an empty home directory, and no credentials in its environment. */
function newShell() {
  const home = mkdtempSync(join(tmpdir(), 'arch-settings-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const env = { HOME: home, PATH: `${resolve('bin')}:${process.env.PATH}`, AWS_EC2_METADATA_DISABLED: 'true' };
  return async (script: string) => (await promisify(exec)(`set -e\n${script}`, { cwd: home, env })).stdout;
}

const linksOf = (page: Page) => page.getByRole('navigation', { name: 'Main' }).getByRole('link').allInnerTexts();
const actionsOf = (page: Page) => page.locator('.page .button:visible').allInnerTexts();

requireTools(['chromium', 'rclone', 'aws'])('the settings of the files page', () => {
  const browser = shareBrowser();

  it.each(['All buckets', 'box'])(
    'show a key for %s once, with configurations that work until it is revoked',
    async (bucket) => {
      const site = await startSite();
      await site.store({ 'a.txt': 'text' });
      const run = newShell();
      const page = await site.open(browser(), { route: '#/settings' });
      await press(page, 'New key');
      await page.getByLabel('Bucket').selectOption(bucket);
      await inspect(page, 'key-form');
      await submit(page, 'Name', 'my.laptop');
      const key = await snippetOf(page, 'Key');
      const examples: string[] = [];
      for (const program of ['rclone', 'AWS CLI', 'archipelago sync']) {
        await press(page, program);
        await page.getByRole('button', { name: program, pressed: true }).waitFor();
        await run(`echo ${key} | ${await snippetOf(page, 'Setup')}`);
        examples.push(await snippetOf(page, 'Example'));
      }
      await press(page, 'AWS CLI');
      await inspect(page, 'key');
      const [rclone = '', aws = '', sync = ''] = examples;
      for (const example of [rclone, aws]) expect(await run(example)).toContain(bucket === 'box' ? 'a.txt' : 'box');
      expect(await run('aws configure get endpoint_url --profile demo-my_laptop')).toContain(site.gatewayOrigin);
      await run(`mkdir FOLDER; echo 1 > FOLDER/b; ${sync.replace('BUCKET', 'box')}`);
      await run(
        `rclone copy FOLDER demo-my_laptop:box/rclone; ${aws.replace(/ls( s3:\S+)?/, 'cp FOLDER/b s3://box/aws')}`,
      );
      expect(await site.names()).toEqual(['FOLDER/b', 'a.txt', 'aws', 'rclone/b']);

      await press(page, 'Done', 'Revoke my.laptop');
      expect(
        (await page.content()) + (await page.evaluate('JSON.stringify([localStorage, sessionStorage])')),
      ).not.toContain(key);
      await press(page, 'Revoke');
      await seeGone(page.getByRole('dialog'));
      await expect(run(aws)).rejects.toThrow('InvalidAccessKeyId');
    },
  );

  it('manage members, and offer members and restricted keys only what they can use', async () => {
    const site = await startSite();
    await site.store({ 'a.txt': 'text', 'b.txt': 'text' });
    await site.request('POST', 'box?trash=set&retention=3600');
    await site.request('DELETE', 'box/b.txt');
    const page = await site.open(browser());
    await inspectFailure(site, page, 'settings', () => page.getByRole('link', { name: 'Settings' }).press('Enter'));
    await press(page, 'Add member');
    await submit(page, 'Name', 'erin');
    const erin = await site.open(browser(), {
      key: await snippetOf(page, 'Key'),
      user: await snippetOf(page, 'User'),
      route: '#/settings',
    });
    await see(erin, 'This session');
    expect(await linksOf(erin)).toEqual(['Files', 'Shared with me', 'Settings']);
    expect((await actionsOf(erin)).slice(1)).toEqual(['New key', 'Revoke']);
    await press(page, 'Done', 'Actions for erin', 'Replace keys', 'Replace keys', 'Done');
    await erin.reload();
    await see(erin, 'Your session has ended');
    await press(page, 'Actions for erin', 'Remove', 'Remove');
    await seeGone(page.getByRole('dialog'));
    await seeGone(page.getByLabel('Actions for erin'));

    await press(page, 'New key');
    await page.getByLabel('Bucket').selectOption('box');
    await page.getByLabel('Access').selectOption('Read only');
    await page.getByLabel('Expires').selectOption('In 90 days');
    await submit(page, 'Name', 'gallery');
    const reader = await site.open(browser(), { key: await snippetOf(page, 'Key'), route: '#/trash' });
    await press(page, 'Done');
    await inspect(page, 'settings');
    await see(reader, 'b.txt');
    expect([await linksOf(reader), await actionsOf(reader)]).toEqual([['Files', 'Trash', 'Settings'], []]);
    await reader.goto(`${site.origin}/#/files/demo/box`);
    await press(reader, 'Actions for a.txt');
    expect(await reader.getByRole('button', { name: /^Share/ }).count()).toBe(0);
    await press(reader, /^Versions/);
    await see(reader, 'Current');
    await reader.goto(`${site.origin}/#/settings`);
    await see(reader, 'in 90 days');
    expect((await actionsOf(reader)).slice(1)).toEqual(['Revoke']);
    await press(reader, 'Revoke gallery', 'Revoke');
    await see(reader, 'Your session has ended');
  });

  it.each([200, 502, 401])(
    'reset the account and stay signed in, if the first response has the status %i',
    async (status) => {
      const site = await startSite();
      await site.store({ 'a.txt': 'text' });
      await site.request('POST', 'box/a.txt?update', undefined, {
        'x-object-sharing': 'read=other',
        'x-object-public': 'true',
      });
      const page = await site.open(browser(), { route: '#/settings' });
      site.intercept(async ({ url }, handle) => {
        if (url !== '/v1/reset') return handle();
        site.intercept();
        return { ...(await handle()), status };
      });
      await press(page, 'Reset account…');
      const key = await snippetOf(page, 'Your key after the reset');
      await page.getByLabel('I have saved this key').press('Space');
      if (status === 200) await inspect(page, 'reset');
      await submit(page, 'Type demo to confirm', 'demo');
      await see(page, 'the admins of other can read');
      if (status === 200) await inspect(page, 'reset-report');
      await press(page, 'Done');
      await see(page, 'No key');
      expect((await site.request('GET', 'box')).status).toBe(401);
      expect(await site.cluster.authentication.authenticate('demo', 'anna', key)).toHaveProperty('token');
    },
  );
});
