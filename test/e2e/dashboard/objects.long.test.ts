/** Buckets, objects and gateways in the dashboard, in Chromium. */
import type { Page } from 'playwright-core';
import { beforeAll, expect } from 'vitest';
import { gatewayOrigins } from '../../../chaos/process/file-service.ts';
import { forEachBounded, isSystemError } from '../../../src/base/index.ts';
import { requireTools } from '../../support/tools.ts';
import { expectAccessible, openDashboard, shareBrowser } from '../support/browser.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { expectPresentable, visit } from '../support/dashboard-pages.ts';
import { isGatewayUp } from '../support/object-clients.ts';
import { eventually } from '../support/wait.ts';

const PATIENCE = { timeout: 90_000 };
const ODD_BUCKET = 'a&b=#?%2F+ c';
const ODD_FOLDER = `<img src=x onerror=alert(1)>\u202e${'W'.repeat(200)}/`;
const ODD_PATH = `${ODD_BUCKET}/${ODD_FOLDER}two\nlines `;
const LOGS = Array.from({ length: 205 }, (_, place) => `day-${1000 + place}`);

const button = (page: Page, name: string | RegExp) => page.getByRole('button', { name, exact: true });
const expectNames = (page: Page, names: string[]) =>
  expect.poll(() => page.locator('.object-browser td.main').allTextContents(), PATIENCE).toEqual(names);

requireTools(['chromium'])('the dashboard', () => {
  const cluster = shareCluster({ nodes: 1 });
  const browser = shareBrowser();
  const open = (route: string) => openDashboard(browser(), cluster(), { route });
  let put: (path: string, bytes?: number, more?: Record<string, string>) => Promise<void>;

  beforeAll(async () => {
    const { key, authUrl } = await cluster()
      .admin('n1')
      .request('addUser', { body: { account: 'demo', user: 'anna' } });
    await eventually('the object gateway runs', () => isGatewayUp(authUrl!));
    const session = (await fetch(authUrl!, { headers: { 'x-auth-user': 'demo:anna', 'x-auth-key': key } })).headers;
    const headers = { 'x-auth-token': session.get('x-auth-token')! };
    put = async (path, bytes = 0, more = {}) => {
      const url = [session.get('x-storage-url'), ...path.split('/').map(encodeURIComponent)].join('/');
      expect(
        (await fetch(url, { method: 'PUT', headers: { ...headers, ...more }, body: Buffer.alloc(bytes, 'x') })).status,
        path,
      ).toBe(201);
    };
    for (const bucket of [ODD_BUCKET, 'empty', 'images', 'logs']) await put(bucket);
    for (const path of [ODD_PATH, 'images/alpine.raw', 'images/debian/13.raw']) await put(path, 4096);
    await forEachBounded(LOGS, 16, (name) => put(`logs/${name}`));
  }, 180_000);

  async function cloneAs(page: Page, name: string) {
    await page.getByRole('dialog').getByLabel('Name', { exact: true }).fill(name);
    await page.keyboard.press('Enter');
    await page.getByRole('heading', { name, exact: true }).waitFor();
  }

  async function clonesOf(image: string): Promise<string[]> {
    return (await cluster().admin('n1').request('listVolumes', { query: { image } })).map(({ name }) => name);
  }

  daemonTest('pages through a bucket, finds a prefix, and clones an object with an odd name', async () => {
    const page = await open('#/accounts');
    await page.getByRole('link', { name: 'demo', exact: true }).click();
    await expectNames(page, [ODD_BUCKET, 'empty', 'images', 'logs']);
    await button(page, 'empty').click();
    await page.getByText('No objects').waitFor();
    await page.goBack();
    await button(page, 'logs').click();
    await expectNames(page, LOGS.slice(0, 100));
    for (const [turn, start] of [
      ['Next', 100],
      ['Next', 200],
      ['Previous', 100],
    ] as const) {
      await button(page, turn).click();
      await expectNames(page, LOGS.slice(start, start + 100));
      expect((await page.locator('td.main').first().boundingBox())!.y, 'the first row is in view').toBeGreaterThan(0);
    }
    await page.getByRole('searchbox').fill('day-100');
    await expectNames(page, LOGS.slice(0, 10));

    await button(page, 'demo/').click();
    await button(page, ODD_BUCKET).click();
    await button(page, /^<img .*<U\+202E>W/).click();
    await page.reload();
    await expectNames(page, ['two\nlines ']);
    expect(await page.locator('img').count()).toBe(0);
    await expectPresentable(page, 390, 'dark');
    await button(page, /^Clone </).click();
    await cloneAs(page, 'odd');
    expect(await clonesOf(`/demo/${ODD_PATH}`)).toEqual(['odd']);
  });

  daemonTest('marks a public object, and offers no clone of a text file', async () => {
    await put('logs/texts/plan.txt', 5, { 'content-type': 'text/plain', 'x-object-public': 'true' });
    const page = await open('#/accounts/demo?bucket=logs&folder=texts/');
    await expectNames(page, ['plan.txt Public']);
    expect(await button(page, /^Clone /).count()).toBe(0);
  });

  daemonTest('picks an image in the clone dialog, or takes a typed path', async () => {
    const page = await open('#/volumes');
    await button(page, 'Clone image').click();
    await button(page, 'Browse the buckets').click();
    await button(page, 'images').click();
    await expectNames(page, ['alpine.raw', 'debian/']);
    await expectAccessible(page);
    await button(page, 'debian/').click();
    await button(page, 'Select debian/13.raw').click();
    await cloneAs(page, 'picked');

    await visit(page, '#/accounts/demo?bucket=images');
    await button(page, 'Clone alpine.raw').click();
    await page.getByLabel('Name', { exact: true }).fill('typed');
    await page.getByLabel('Object', { exact: true }).fill('/demo/images/debian/13.raw');
    await page.keyboard.press('Enter');
    await page.getByRole('heading', { name: 'typed' }).waitFor();
    expect(await clonesOf('/demo/images/debian/13.raw')).toEqual(['picked', 'typed']);
  });

  daemonTest('shows the request rate of a gateway, and that it hangs', async () => {
    const page = await open('#/');
    const cell = (label: string) =>
      page.getByRole('table', { name: 'Object gateways' }).locator(`[data-label="${label}"]`);
    await expect.poll(() => put('logs/ping').then(() => cell('Requests/s').innerText()), PATIENCE).toMatch(/[1-9]/);
    const finding = page.getByRole('list', { name: 'Findings' }).getByText('gateway-failing');
    const pids = cluster().gatewayPids('n1');
    for (const pid of pids) signal(pid, 'SIGSTOP');
    await cell('State').getByText('Unresponsive').waitFor(PATIENCE);
    await finding.waitFor();
    for (const pid of pids) signal(pid, 'SIGCONT');
    await cell('State').getByText('Serving').waitFor(PATIENCE);
    await finding.waitFor({ state: 'detached' });
  });

  daemonTest('shows an error, and no empty list, while the object index does not respond', async () => {
    const page = await open('#/accounts/demo');
    await button(page, 'images').waitFor();
    const error = page.locator('.object-browser').getByRole('alert').getByText('object index');
    const pauseIndex = async () => signal(cluster().indexPid('n1'), 'SIGSTOP');
    await pauseIndex();
    await button(page, 'images').click();
    await expect.poll(() => pauseIndex().then(() => error.count()), PATIENCE).toBe(1);
    expect(await page.getByText('No objects').count()).toBe(0);
    signal(cluster().indexPid('n1'), 'SIGCONT');
    await expectNames(page, ['alpine.raw', 'debian/']);
  });

  daemonTest('shows the busiest accounts and buckets, and marks the public ones', async () => {
    await eventually('the object gateway runs', () => isGatewayUp(gatewayOrigins(cluster())[0]!));
    await put('site', 0, { 'x-container-read': '.r:*' });
    const page = await open('#/');
    const namesIn = async (name: string) => {
      await Promise.all([put('site/page', 300_000), put('images/alpine.raw', 4096), put(ODD_PATH, 4096)]);
      return page.getByRole('table', { name }).locator('td.main').allTextContents();
    };
    await expect.poll(() => namesIn('Busiest accounts'), PATIENCE).toEqual(['demo']);
    await expect
      .poll(() => namesIn('Busiest buckets'), PATIENCE)
      .toEqual(expect.arrayContaining(['demo/sitePublic', 'demo/images']));
    await expectAccessible(page);
    await page.goto(page.url().replace(/#.*/, '#/accounts/demo'));
    await expectNames(page, [ODD_BUCKET, 'empty', 'images', 'logs', 'sitePublic']);
  });
});

function signal(pid: number | null, name: NodeJS.Signals): void {
  try {
    if (pid !== null) process.kill(pid, name);
  } catch (error) {
    // The node replaces a process that hangs.
    if (!isSystemError(error, 'ESRCH')) throw error;
  }
}
