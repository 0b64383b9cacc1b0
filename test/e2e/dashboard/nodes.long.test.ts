/** The Nodes page in Chromium, on real nodes. */
import { hostname } from 'node:os';
import type { Page } from 'playwright-core';
import { expect, it } from 'vitest';
import { assessed } from '../../../chaos/fixtures/health-facts.ts';
import { largeClusterView } from '../../support/large-cluster.ts';
import { requireTools } from '../../support/tools.ts';
import { expectAccessible, openDashboard, shareBrowser } from '../support/browser.ts';
import { shareCluster } from '../support/cluster.ts';
import { inspect } from '../support/files-page.ts';
import { eventually } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

const rowOf = (page: Page, table: string, node: string) =>
  page
    .getByRole('table', { name: table })
    .getByRole('row')
    .filter({ has: page.getByText(node, { exact: true }) });

async function choose(page: Page, node: string, action: string): Promise<void> {
  await page.getByRole('button', { name: `Actions for ${node}` }).click();
  await page.getByRole('button', { name: action, exact: true }).click();
}

const confirm = (page: Page, name: string) =>
  page.getByRole('dialog').getByRole('button', { name, exact: true }).click();

/** Replaces the event stream by one that delivers this status and stays open. */
async function showStatus(page: Page, view: object): Promise<void> {
  const message = `event: cluster\ndata: ${JSON.stringify(view)}\n\n`;
  await page.addInitScript(`{
    const start = (stream) => stream.enqueue(new TextEncoder().encode(${JSON.stringify(message)}));
    const { fetch } = window;
    window.fetch = async (url, options) =>
      String(url).includes('include=load') ? new Response(new ReadableStream({ start })) : fetch(url, options);
  }`);
  await page.reload();
}

requireTools(['chromium'])('the Nodes page', () => {
  const cluster = shareCluster();
  const browser = shareBrowser();
  const open = () => openDashboard(browser(), cluster(), { route: '#/nodes' });

  it('shows the disk caches, and why one is failing', async () => {
    const [page, view] = [await open(), await cluster().admin('n1').request('clusterStatus')];
    const idle = { state: 'ok', location: '/ssd', sizeBytes: 200 * 2 ** 30, usedBytes: 0, hits: 0, misses: 0 };
    const caches = [
      { ...idle, usedBytes: 150 * 2 ** 30, hits: 3000, misses: 1000, hitsPerSecond: 900, missesPerSecond: 100 },
      {
        ...idle,
        hitsPerSecond: 0,
        missesPerSecond: 0,
        state: 'failing',
        error: 'a read of /ssd/archipelago/n2/17.chunks has failed its checksum',
      },
    ];
    const nodes = view.nodes.map((node, place) => ({ ...node, probes: { ...node.probes, diskCache: caches[place] } }));
    await showStatus(page, { ...view, nodes });
    const table = page.getByRole('table', { name: 'Disk caches' });
    expect(await rowOf(page, 'Disk caches', 'n1').innerText()).toMatch(/Serving.*150 GiB.*200 GiB.*900.*90.*75/s);
    expect(await rowOf(page, 'Disk caches', 'n2').innerText()).toMatch(/Failing.*failed its checksum/s);
    expect(await rowOf(page, 'Disk caches', 'n3').count()).toBe(0);
    await inspect(page, 'disk-caches', table);
  });

  it('names the members who lose access before it finishes an upgrade', async () => {
    const [page, view] = [await open(), await cluster().admin('n1').request('clusterStatus')];
    const affected = ['partner:guest (shares of lab, physics)'];
    const change = { code: 'account-shares', change: 'These members lose access.', step: 'Add them.', unchecked: [] };
    const json = { manyWriters: [], uncountedNodes: [], changes: [{ ...change, affected, count: 1 }] };
    await page.route('**/v1/cluster/upgrade', (route) => route.fulfill({ json }));
    await showStatus(page, { ...view, level: view.latestLevel - 1 });
    await page.getByRole('button', { name: 'Finish the upgrade' }).click();
    await page.getByRole('dialog').getByText(affected[0]!).waitFor();
    await inspect(page, 'finish-upgrade');
  });

  it('pages, sorts and searches 300 nodes, with the failed ones first', async () => {
    const page = await open();
    await showStatus(page, assessed(largeClusterView()));
    await page.getByText('One zone holds the majority').waitFor();
    const members = page.getByRole('region', { name: 'Members' });
    const expectFirst = (name: string) =>
      members.locator('tbody tr').first().getByText(name, { exact: true }).waitFor();
    await expectFirst('host201');
    await rowOf(page, 'Performance', 'host1').waitFor();
    await expectAccessible(page);
    await members.getByRole('button', { name: 'Next' }).click();
    await expectFirst('host221');
    await members.getByRole('button', { name: 'Node', exact: true }).click();
    await expectFirst('host1');
    await members.getByRole('button', { name: 'Last' }).click();
    await members.getByText('281–300 of 300').waitFor();
    await page.getByRole('searchbox').fill('rack2 Voter');
    await expectFirst('host101');
    expect(await members.locator('tbody tr').count()).toBe(2);
  });

  it('shows the load of a node, drains it, moves the leadership, and manages invitations', async () => {
    await cluster().createVolume('disk', '16M', 'n2');
    const writer = await Writer.start({ uri: cluster().uri('disk', 'n2'), seed: 34 });
    const page = await open();
    const writes = (node: string) => rowOf(page, 'Performance', node).locator('[data-label="Writes/s"]');
    await writes('n2')
      .getByText(/^[1-9]/)
      .waitFor();
    expect(await writes('n3').textContent()).toBe('0');
    await rowOf(page, 'Performance', 'n3')
      .locator('[data-label="Round trip"]')
      .getByText(/\d [µm]?s/)
      .waitFor();
    await page.getByRole('link', { name: '1 owned by n2' }).waitFor();
    await expectAccessible(page);

    await choose(page, 'n2', 'Drain');
    await page.getByRole('checkbox', { name: 'Maintenance' }).check();
    await confirm(page, 'Drain');
    await page.getByRole('link', { name: '0 owned by n2' }).waitFor();
    expect((await cluster().info('disk')).owner?.node).not.toBe('n2');
    await writer.pause();
    await rowOf(page, 'Members', 'n2').getByText('In maintenance').waitFor();
    await choose(page, 'n2', 'Resume');
    await rowOf(page, 'Members', 'n2').getByText('Up', { exact: true }).waitFor();
    const host = await rowOf(page, 'Members', 'n2').locator('[data-label="Host"]').innerText();
    expect(host.split('\n')).toEqual([hostname(), expect.stringMatching(/^127\.[\d.]+:\d+$/)]);

    const next = (await cluster().leader('n1')) === 'n2' ? 'n1' : 'n2';
    await choose(page, next, 'Make leader');
    await confirm(page, 'Make leader');
    await rowOf(page, 'Members', next).getByText('Leader', { exact: true }).waitFor();

    const pending = () => cluster().admin('n1').request('listInvitations');
    await page.getByRole('button', { name: 'Invite a node' }).click();
    await page.getByLabel('Valid for').selectOption('1 day');
    await confirm(page, 'Create invitation');
    expect(await page.getByRole('textbox', { name: 'Token' }).inputValue()).toMatch(/^[\w-]{200,}$/);
    await expectAccessible(page);
    await confirm(page, 'Done');
    const [invitation] = await pending();
    expect((Date.parse(invitation!.expiresAt) - Date.now()) / 3_600_000).toBeCloseTo(24, 0);
    await page.getByRole('button', { name: `Revoke ${invitation!.id}` }).click();
    await page.getByText('No pending invitations').waitFor();
    expect(await pending()).toEqual([]);
  });

  it('shows a dead node as unknown, not as idle, removes it, and then shows the loss of the quorum', async () => {
    const page = await open();
    await cluster().kill('n3');
    await rowOf(page, 'Members', 'n3').getByText('Down').waitFor();
    await page.getByText('No load report from n3.').waitFor();
    expect(await rowOf(page, 'Performance', 'n3').locator('.number').allInnerTexts()).toEqual(Array(6).fill('–'));

    await choose(page, 'n3', 'Start maintenance');
    await confirm(page, 'Start maintenance');
    await rowOf(page, 'Members', 'n3').getByText('Down for maintenance').waitFor();
    await choose(page, 'n3', 'Remove');
    await page.getByLabel('Type n3 to confirm').fill('n3');
    await confirm(page, 'Remove');
    await rowOf(page, 'Members', 'n3').waitFor({ state: 'detached' });
    expect((await cluster().status('n1')).nodes.map(({ name }) => name)).toEqual(['n1', 'n2']);

    // Of two members, one is the only voter. If it serves the page, the page moves to the other.
    const voter = await eventually('one voter is left', async () => {
      const voters = (await cluster().status('n1')).nodes.filter(({ role }) => role === 'voter');
      return voters.length === 1 && voters[0]!.name;
    });
    await cluster().kill(voter);
    await page.getByText('There is no leader.').waitFor();
    expect(await page.getByRole('button', { name: /^Actions for/ }).count()).toBe(0);
    await expectAccessible(page);
  });
});
