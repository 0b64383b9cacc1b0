/**
 * The time until the files page has painted the first rows of a folder of 100,000 files, compared with one of 1,000.
 *
 * Both folders are in one bucket of a one-node cluster, whose index is filled offline. A load counts from the start of
 * the navigation of a signed-in tab, and the other cases from their input event. Each result is the median pair.
 * `--files N` (100,000) sets the size of the larger folder, and `--runs N` (9) the number of pairs.
 */
import { parseArgs } from 'node:util';
import type { Page } from 'playwright-core';
import { type Cluster, startCluster } from '../chaos/process/cluster.ts';
import { launchChromium } from '../chaos/process/dashboard.ts';
import { loadConfig } from '../src/daemon/config.ts';
import { nodePaths } from '../src/daemon/layout.ts';
import type { BenchResult } from './main.ts';
import { type Bar, figure, middlePair, type Pair } from './support/figures.ts';
import { interruptible } from './support/interruptible.ts';
import { ObjectClient } from './support/objects/client.ts';
import { fillIndex } from './support/objects/fill.ts';
import { ACCOUNT, USER } from './support/objects/peers.ts';
import { loadMs, paintedScript } from './support/painting.ts';

const TARGET: Bar = { of: 'ratio', limit: 2 };
const SMALL_FILES = 1000;
const BUCKET = 'photos';
const TEMPLATE = { account: ACCOUNT, container: 'templates', name: 'source' };

const fileAt = (place: number) => `photo-${String(place).padStart(7, '0')}.jpg`;

export function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = { files: { type: 'string', default: '100000' }, runs: { type: 'string', default: '9' } } as const;
  const { values } = parseArgs({ args: [...args], options });
  const files = Number(values.files);
  return interruptible(async ({ atEnd, signal }) => {
    const { origin, key } = await fill(await startCluster(atEnd, '--nodes', '1'), files);
    const page = await (await launchChromium(atEnd)).newPage({ viewport: { width: 1440, height: 900 } });
    await page.goto(origin);
    await page.getByLabel('User').fill(USER);
    await page.getByLabel('Key').fill(key);
    await page.keyboard.press('Enter');
    await page.getByRole('navigation').waitFor();
    await page.addInitScript(paintedScript('table[aria-label=Files] tbody .name', fileAt(0)));
    const url = `${origin}/#/files/${ACCOUNT}/${BUCKET}`;
    const compare = async (name: string, measure: (folder: string) => Promise<number>) => {
      const pairs: Pair[] = [];
      while (pairs.length < Number(values.runs)) {
        signal.throwIfAborted();
        pairs.push({ ours: await measure('large'), peer: await measure('small') });
      }
      const { ours, peer } = middlePair(pairs);
      return figure(`first rows of ${files} files, ${name}`, ours, peer, 'ms', TARGET);
    };
    const lastFileMs = async (input: () => Promise<void>) => {
      await loadMs(page, `${url}/large?sort=name`);
      await page.evaluate(`window.found = painted('${fileAt(files - 1)}'); null`);
      await input();
      return page.evaluate<number>('found.then((ms) => ms - inputMs)');
    };
    return [
      await compare('after a reload', (folder) => loadMs(page, `${url}/${folder}`)),
      await compare('after a click', (folder) => clickMs(page, url, folder)),
      figure(
        `search in ${files} files`,
        await lastFileMs(() => page.getByRole('searchbox').fill(fileAt(files - 1))),
        null,
        'ms',
        null,
      ),
      figure(
        `sorting ${files} files`,
        await lastFileMs(() => page.getByTitle('Sort by Name').click()),
        null,
        'ms',
        null,
      ),
    ];
  });
}

async function clickMs(page: Page, url: string, folder: string): Promise<number> {
  await page.goto('about:blank');
  await page.goto(url);
  await page.getByRole('link', { name: folder }).click();
  return page.evaluate<number>('firstRows.then((ms) => ms - inputMs)');
}

async function fill(cluster: Cluster, files: number): Promise<{ origin: string; key: string }> {
  const client = new ObjectClient(1);
  const { key, authUrl } = (await cluster.jsonVia('n1', 'account', 'create', ACCOUNT)) as {
    key: string;
    authUrl: string;
  };
  await client.signInWhenUp(authUrl, USER, key);
  for (const path of [BUCKET, TEMPLATE.container]) await client.ask('PUT', path, new Uint8Array());
  await client.ask('PUT', `${TEMPLATE.container}/${TEMPLATE.name}`, Buffer.alloc(4096, 1));
  // This writes a checkpoint.
  await cluster.jsonVia('n1', 'gc', 'run', '--now');
  await cluster.down();
  const config = loadConfig(nodePaths(cluster.directory, 'n1').config);
  const nameOf = (place: number) => (place < files ? `large/${fileAt(place)}` : `small/${fileAt(place - files)}`);
  await fillIndex(config, {
    template: TEMPLATE,
    container: BUCKET,
    count: files + SMALL_FILES,
    sharesBlocks: true,
    nameOf,
  });
  await cluster.up('--nodes', '1');
  await client.signInWhenUp(authUrl, USER, key);
  // The first request waits for the index to open.
  await client.ask('HEAD', BUCKET);
  client.close();
  return { origin: `http://${config.files!.host}:${config.files!.port}`, key };
}
