/** A large image in Chromium, behind the guide's HAProxy. */
import { randomBytes } from 'node:crypto';
import { appendFileSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import type { Browser } from 'playwright-core';
import { expect, it } from 'vitest';
import { launchChromium } from '../../../chaos/process/dashboard.ts';
import { indexOwner } from '../../../chaos/process/file-service.ts';
import { requireTools } from '../../support/tools.ts';
import { openFiles } from '../support/files-page.ts';
import { HAPROXY_TOOLS, startBalancedCluster } from '../support/haproxy.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { downloadRow, finishUploads, pick, writeLocalFiles } from '../support/uploads.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;
const IMAGE_MIB = 2048;
const STEP_MS = 900_000;

/** Returns the peak resident memory by type of process. A tab and its workers are one renderer. */
async function peakMiB(browser: Browser): Promise<Record<string, number>> {
  const { processInfo } = await (await browser.newBrowserCDPSession()).send('SystemInfo.getProcessInfo');
  const peaks: Record<string, number> = {};
  for (const { id, type } of processInfo) {
    const kib = Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${id}/status`, 'utf8'))![1]);
    peaks[type] = Math.max(peaks[type] ?? 0, Math.ceil(kib / 1024));
  }
  return peaks;
}

requireTools([...HAPROXY_TOOLS, 'chromium'])('the upload of a 2 GiB image', () => {
  it('survives the death of a node, and later sends only a changed block', { timeout: 3 * STEP_MS }, async () => {
    const path = writeLocalFiles({});
    const image = path('disk.raw');
    for (let mib = 0; mib < IMAGE_MIB; mib += 16) appendFileSync(image, randomBytes(16 * MIB));
    const { cluster, endpoint, files, asClient, expectServers } = await startBalancedCluster({ servesFiles: true });
    await expectServers(cluster.names);
    writeFileSync(path('chromium'), `#!/bin/sh\nexec nsenter ${asClient[0]} chromium "$@"\n`, { mode: 0o755 });
    const browser = await launchChromium(atTestEnd, undefined, path('chromium'));
    const page = await openFiles(browser, files.origin, {
      ...files,
      route: '#/images',
      gatewayOrigin: endpoint,
      context: { ignoreHTTPSErrors: true },
    });
    page.setDefaultTimeout(STEP_MS);

    await pick(page, image, 'Upload image');
    await eventually('the upload is in progress', async () => (await files.receivedBytes()) > 256 * MIB, STEP_MS);
    const victim = indexOwner(cluster)!;
    await cluster.kill(victim);
    expect(await files.receivedBytes()).toBeLessThan(IMAGE_MIB * MIB);
    await finishUploads(page, '1 file uploaded', STEP_MS);
    const firstMiB = (await files.receivedBytes()) / MIB;

    writeFileSync(image, 'a new boot sector', { flag: 'r+' });
    utimesSync(image, 2e9, 2e9);
    await pick(page, image, 'Upload image');
    await page.getByRole('button', { name: 'Replace' }).click();
    await finishUploads(page, '1 file uploaded', STEP_MS);
    const secondMiB = (await files.receivedBytes()) / MIB - firstMiB;
    const peaks = await peakMiB(browser);
    process.stdout.write(`${JSON.stringify({ firstMiB, secondMiB, peaks })}\n`);

    await run('cmp', [image, await (await downloadRow(page, 'disk.raw')).path()]);
    expect(firstMiB).toBeLessThan(1.1 * IMAGE_MIB);
    expect(secondMiB).toBeGreaterThan(3.9);
    expect(secondMiB).toBeLessThan(5);
    expect(peaks['renderer']).toBeLessThan(500);
  });
});
