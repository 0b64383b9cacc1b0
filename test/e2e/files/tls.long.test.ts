/** The files page with the node's own certificate, and a provider with a private certificate authority. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { loadConfig } from '../../../src/daemon/config.ts';
import { createBucket, press, see } from '../../gateway/files/controls.ts';
import { NEW_BROWSER_CERTIFICATE } from '../../sockets/certificate.ts';
import { startProvider } from '../../support/oidc-provider.ts';
import { requireTools } from '../../support/tools.ts';
import { openPage, shareBrowser } from '../support/browser.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { configOf, reconfigure, restart } from '../support/health/fault.ts';
import { run } from '../support/processes.ts';
import { downloadRow, finishUploads, pick, writeLocalFiles } from '../support/uploads.ts';

/** Returns the bytes of a WebM video that is 320 pixels wide. */
const RECORD_VIDEO = `new Promise((resolve) => {
  const canvas = Object.assign(document.createElement('canvas'), { width: 320, height: 180 });
  const recorder = new MediaRecorder(canvas.captureStream(), { mimeType: 'video/webm' });
  const chunks = [];
  const timer = setInterval(() => canvas.getContext('2d').fillRect(0, 0, 9, 9), 20);
  recorder.ondataavailable = ({ data }) => data.size > 0 && chunks.push(data) === 5 && recorder.stop();
  recorder.onstop = async () => resolve([...(await new Blob(chunks).bytes())], clearInterval(timer));
  recorder.start(100);
})`;

requireTools(['chromium', 'openssl'])('the files page over TLS', () => {
  const browser = shareBrowser();

  daemonTest('signs in only with a trusted provider, and uploads, plays and downloads a video', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file' });
    const cert = join(cluster.directory, 'certificate.pem');
    await run('openssl', [...NEW_BROWSER_CERTIFICATE.split(' '), '-keyout', cert, '-out', cert]);
    const provider = await startProvider(readFileSync(cert));
    const { objects, files } = loadConfig(configOf(cluster, 'n1'));
    const [gateway, listen] = [objects!, files!].map(({ host, port }) => `${host}:${port}`);
    const newAccounts = { claim: 'groups', value: 'staff', quotaBytes: 2 ** 30 };
    await reconfigure(cluster, 'n1', {
      objects: { listen: gateway, cert, key: cert },
      files: { listen, oidc: { issuer: provider.issuer, clientId: 'public', label: 'Example ID', newAccounts } },
    });
    const url = `https://${listen}/`;
    provider.register(url);
    const page = await openPage(browser(), 'about:blank', { ignoreHTTPSErrors: true }, [
      provider.issuer,
      ...[gateway, listen].map((address) => `https://${address}`),
    ]);
    page.setDefaultTimeout(120_000);
    const video = Buffer.from(await page.evaluate<number[]>(RECORD_VIDEO));
    await page.goto(url);
    await press(page, 'Continue with Example ID');
    await see(page, 'The sign-in service is not working');

    cluster.surroundings.set('n1', ['env', `NODE_EXTRA_CA_CERTS=${cert}`]);
    await restart(cluster, 'n1');
    await press(page, 'Continue with Example ID');
    await page.getByLabel('Subject').fill('anna');
    await press(page, 'Continue');
    await createBucket(page, 'videos');
    await pick(page, writeLocalFiles({ 'a.webm': video })('a.webm'));
    await finishUploads(page, '1 file uploaded');
    await press(page, 'a.webm');
    await page.locator('video').waitFor();
    await page.evaluate("document.querySelector('video').play()");
    expect(await page.evaluate("document.querySelector('video').videoWidth")).toBe(320);
    await page.keyboard.press('Escape');
    const download = await downloadRow(page, 'a.webm');
    expect(download.url()).toContain(`https://${gateway}/`);
    expect(readFileSync(await download.path())).toEqual(video);
  });
});
