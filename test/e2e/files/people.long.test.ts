/** Two new users who know only each other's address, with a real node, Chromium and an OpenID Connect provider. */
import { expect } from 'vitest';
import { filesUrl, gatewayUrl } from '../../../src/daemon/announced.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { cli } from '../../gateway/cli/run.ts';
import { createBucket, press, see, seeGone, snippetOf, submit } from '../../gateway/files/controls.ts';
import { startProvider } from '../../support/oidc-provider.ts';
import { requireTools } from '../../support/tools.ts';
import { openPage, shareBrowser } from '../support/browser.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { inspect } from '../support/files-page.ts';
import { configOf, reconfigure } from '../support/health/fault.ts';
import { newTarget } from '../support/site.ts';

requireTools(['chromium'])('people on the files page', () => {
  const browser = shareBrowser();

  daemonTest('share a folder by address, see their names, and hide the share', async () => {
    const [cluster, provider] = [await startCluster({ nodes: 1, store: 'file' }), await startProvider()];
    const config = loadConfig(configOf(cluster, 'n1'));
    const url = new URL(filesUrl(config)!);
    const newAccounts = { claim: 'groups', value: ['guests', 'staff'] };
    const oidc = {
      issuer: provider.issuer,
      clientId: 'public',
      label: 'Example ID',
      shareByAddress: true,
      newAccounts,
    };
    provider.register(url.href);
    await reconfigure(cluster, 'n1', { files: { listen: url.host, oidc } });
    await (await fetch(url)).text();
    async function signOn(subject: string, name: string) {
      provider.people.set(subject, { name, email: `${subject}@example.org`, email_verified: true });
      const page = await openPage(browser(), url.href, {}, [provider.issuer, gatewayUrl(config.objects)!]);
      page.setDefaultTimeout(120_000);
      await press(page, 'Continue with Example ID');
      await page.getByLabel('Subject').fill(subject);
      await press(page, 'Continue');
      await see(page, name);
      return page;
    }
    const [anna, ben] = [await signOn('anna', 'Anna <b>Weber</b>'), await signOn('ben', 'Ben Okafor')];
    expect(await anna.getByText('1,000,000').count()).toBe(0);

    await createBucket(anna, 'work');
    await anna.getByRole('button', { name: 'New folder' }).first().click();
    await submit(anna, 'Name', 'plans');
    await press(anna, 'Actions for plans', 'Share…');
    await submit(anna, 'Add people or groups', 'u-0000000000000a:admin');
    await see(anna, 'here is no user');
    await submit(anna, 'Add people or groups', 'bem@example.org');
    await see(anna, 'o user has the verified address bem@example.org');
    await inspect(anna, 'people-wrong-address');
    await submit(anna, 'Add people or groups', 'ben@example.org');
    await see(anna.getByRole('list', { name: 'People with access' }), 'Ben Okafor');
    await inspect(anna, 'people-dialog');
    await press(anna, 'Done');
    await anna.goto(`${url}#/shared-by-me`);
    await press(anna, 'New group');
    await anna.getByRole('dialog').getByLabel('Name', { exact: true }).fill('team');
    await submit(anna, 'People', '"Okafor, Ben" <ben@example.org>');
    await see(anna, 'Created the group');
    await anna.reload();
    for (const name of ['Shared items', 'Groups'])
      await see(anna.getByRole('table', { name }), 'Ben Okafor (ben@example.org)');
    await inspect(anna, 'people-shared-by-me');

    await ben.goto(`${url}#/shared-with-me`);
    const row = ben.getByRole('row', { name: /plans/ });
    await see(row, 'Anna <b>Weber</b>');
    await see(row, 'anna@example.org');
    await inspect(ben, 'people-shared-with-me');
    await press(ben, 'Actions for plans', 'Hide');
    await seeGone(row);
    await ben.reload();
    await see(ben, 'You have hidden all shares');
    await inspect(ben, 'people-all-hidden');
    await ben.getByLabel('Show hidden shares (1)').check();
    await inspect(ben, 'people-hidden');
    await press(ben, 'Actions for plans', 'Show again');
    await see(row, 'Can view');
    const sharingName = await snippetOf(ben, 'sharing name');
    await row.getByRole('link', { name: 'plans' }).click();
    await see(ben, 'Anna <b>Weber</b> (anna@example.org)');
    await inspect(ben, 'people-folder');

    const { key } = await cluster.json<{ key: string }>('account', 'create', 'lab');
    const env = { ST_AUTH: `${gatewayUrl(config.objects)}/auth/v1.0`, ST_USER: 'lab:admin', ST_KEY: key };
    const group = await cli(['share', 'group', 'team', 'ben@example.org', '--json'], { env });
    expect(group.json).toMatchObject({ members: [sharingName] });
    expect(await cluster.json('account', 'suspend', 'anna@example.org')).toMatchObject({ sso: { subject: 'anna' } });

    const { target, keyFile } = newTarget('encrypted');
    const place = [target, '--key-file', keyFile!];
    const users = await cluster.json<object[]>('account', 'sso', 'ls');
    await cluster.json('backup', 'init', ...place);
    await cluster.json('backup', 'create', '--all', '--to', ...place);
    const restored = await startCluster({ nodes: 1, store: 'file' });
    await restored.json('backup', 'restore', '--all', '--from', ...place);
    expect(await restored.json('account', 'sso', 'ls')).toEqual(users);
    expect(JSON.stringify(users)).toContain('Ben Okafor');
  });
});
