/** The path of an image through the files page, with real daemons, Chromium and an OpenID Connect provider. */
import { randomBytes } from 'node:crypto';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Download, Page } from 'playwright-core';
import { expect, it } from 'vitest';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { run } from '../../../chaos/process/programs.ts';
import { filesUrl, gatewayUrl } from '../../../src/daemon/announced.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { loadOrCreateIdentity } from '../../../src/net/index.ts';
import { prepareDirectory } from '../../../src/setup/local/directory.ts';
import { createBucket, press, see, snippetOf, submit } from '../../gateway/files/controls.ts';
import { CLIENT, startProvider } from '../../support/oidc-provider.ts';
import { requireTools } from '../../support/tools.ts';
import { openPage, shareBrowser } from '../support/browser.ts';
import { newCluster } from '../support/cluster.ts';
import { downloadRow, finishUploads, pick, writeLocalFiles } from '../support/uploads.ts';

const GUIDE = 'docs/guides/single-sign-on.md';
/** The subject that the guide links to `physics:bob`. */
const BOB = '248289761001';
/** The first visit starts the gateway and bundles the page. This allows for a busy machine. */
const TIMEOUT_MS = 600_000;

/** Starts three nodes, of which two have the guide's configuration. */
async function startSite() {
  const [cluster, provider] = [await newCluster(), await startProvider()];
  const ceph = { conf: null, user: null, mapsPool: null, blocksPool: null, namespace: null };
  const shape = { nodes: 3, store: 'file', ceph, listen: null, storeDirectory: null } as const;
  await prepareDirectory(cluster.directory, shape, async (path) => (await loadOrCreateIdentity(path)).peerId);
  const tables = blocksOf(GUIDE, 'toml').join('\n').replace('https://login.example.org', provider.issuer);
  const configs = ['n1', 'n2'].map((name) => {
    const { config, directory } = nodePaths(cluster.directory, name);
    writeFileSync(join(directory, 'oidc-secret'), `${CLIENT.secret}\n`);
    appendFileSync(config, `\n${tables}`);
    return loadConfig(config);
  });
  const pageUrls = configs.map((config) => new URL(filesUrl(config)!).href);
  provider.register(...pageUrls);
  await cluster.up();
  await Promise.all(pageUrls.map((url) => fetch(url).then((response) => response.text())));
  return { cluster, pageUrls, origins: [provider.issuer, ...configs.map(({ objects }) => gatewayUrl(objects)!)] };
}

async function signOn(page: Page, subject: string): Promise<void> {
  // The first sign-in also starts the object index.
  page.setDefaultTimeout(TIMEOUT_MS / 5);
  await press(page, 'Continue with Example ID');
  await page.getByLabel('Subject').fill(subject);
  await press(page, 'Continue');
}

const contentOf = async (download: Download) => readFileSync(await download.path());

requireTools(['chromium', 'qemu-io'])('the files page with single sign-on', () => {
  const browser = shareBrowser();

  it('takes an image from its upload to a second user, a clone and a new image', { timeout: TIMEOUT_MS }, async () => {
    const { cluster, pageUrls, origins } = await startSite();
    const [link, suspend, resume] = blocksOf(GUIDE, 'sh').map((block) => async () => {
      for (const line of block.trim().split('\n')) await cluster.json(...line.split(' ').slice(1));
    });
    const image = randomBytes(5 << 20);

    // The cluster has no user yet.
    const anna = await openPage(browser(), pageUrls[0]!, {}, origins);
    await signOn(anna, 'anna');
    await createBucket(anna, 'images');
    await pick(anna, writeLocalFiles({ 'debian.raw': image })('debian.raw'));
    await finishUploads(anna, '1 file uploaded');
    await see(anna, /of 50 GiB/);

    await link!();
    await press(anna, 'Actions for debian.raw', 'Share…');
    await submit(anna, 'Add people or groups', 'physics:bob');
    await see(anna, 'Shared with physics:bob.');
    await press(anna, 'Done');
    const bob = await openPage(browser(), `${pageUrls[1]}#/shared-with-me`, {}, origins);
    await signOn(bob, BOB);
    const [download] = await Promise.all([bob.waitForEvent('download'), press(bob, 'Download debian.raw')]);
    expect((await contentOf(download)).equals(image)).toBe(true);

    // The platform, such as Ganeti, runs these commands.
    await anna.goto(`${pageUrls[0]}#/images`);
    await press(anna, 'Use for a disk: debian.raw');
    const origin = await snippetOf(anna, 'Origin');
    await cluster.json('volume', 'clone', origin, 'vm', '--account', origin.split('/')[1]!);
    await run('qemu-io', ['-f', 'raw', '-c', 'write -P 7 0 4k', cluster.uri('vm', 'n2')]);
    await cluster.json('volume', 'snapshot', 'vm', 'monday');
    await anna.reload();
    await press(anna, 'Save as image: monday', 'Save');
    expect((await contentOf(await downloadRow(anna, 'monday.raw'))).equals(image.fill(7, 0, 4096))).toBe(true);

    await suspend!();
    expect((await fetch(download.url())).ok).toBe(false);
    await bob.reload();
    await press(bob, 'Continue with Example ID');
    await see(bob, 'Your access is suspended');
    await resume!();
    expect((await fetch(download.url())).ok).toBe(false);
    await signOn(bob, BOB);
    await see(bob, 'debian.raw');
  });
});
