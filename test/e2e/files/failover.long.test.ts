/** Nodes die while Chromium uploads through the files page. */
import { randomBytes } from 'node:crypto';
import type { Response } from 'playwright-core';
import { expect } from 'vitest';
import { gatewayOrigins, indexOwner, requestObject, serveObjects, USER } from '../../../chaos/process/file-service.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { BLOCK_BYTES } from '../../../src/object-client/blocks.ts';
import { requireTools } from '../../support/tools.ts';
import { shareBrowser } from '../support/browser.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { openFiles } from '../support/files-page.ts';
import { configOf } from '../support/health/fault.ts';
import { finishUploads, pick, uploadPanel, writeLocalFiles } from '../support/uploads.ts';

const STEP_MS = 180_000;
const SMALL_FILES = 200;

const isStoredBlock = (response: Response) => response.status() === 202 && response.request().method() === 'POST';

requireTools(['chromium'])('an upload from the files page', () => {
  const browser = shareBrowser();

  daemonTest('stores each file once, after a failover of the object index and a crash of its own node', async () => {
    const cluster = await startCluster({ nodes: 3, store: 'file' });
    const service = await serveObjects(cluster, 'box');
    const owner = indexOwner(cluster)!;
    const node = cluster.names.findIndex((name) => name !== owner);
    const own = cluster.names[node]!;
    const request = async (method: string, path: string, options = {}) => {
      const response = await requestObject(service, node, path, { method, timeoutMs: STEP_MS, ...options });
      if (typeof response === 'string' || response.status >= 300) throw new Error(`${method} ${path} has failed`);
      return response.body;
    };
    await request('POST', 'box', { headers: { 'x-versions-enabled': 'true' } });
    await request('PUT', 'box/in/', { body: Buffer.alloc(0) });
    const { host, port } = loadConfig(configOf(cluster, own)).files!;
    const page = await openFiles(browser(), `http://${host}:${port}`, {
      user: USER,
      key: service.key,
      gatewayOrigin: gatewayOrigins(cluster)[node]!,
      route: '#/files/demo/box/in',
    });
    page.setDefaultTimeout(STEP_MS);

    const stored: string[] = [];
    for (const victim of [owner, own]) {
      const small = Array.from({ length: SMALL_FILES }, (_, index) => [`${victim}-${index}`, randomBytes(1000)]);
      const files: Record<string, Buffer> = {
        [`${victim}.raw`]: randomBytes(8 * BLOCK_BYTES),
        ...Object.fromEntries(small),
      };
      await Promise.all([
        page.waitForResponse(isStoredBlock),
        pick(page, Object.keys(files).map(writeLocalFiles(files))),
      ]);
      cluster.signal(victim, 'SIGSTOP');
      // The stopped node holds the requests in flight, so the upload cannot finish before the node dies.
      await uploadPanel(page)
        .getByRole('button', { name: `Cancel ${victim}.raw` })
        .waitFor();
      await cluster.kill(victim);
      if (victim === own) {
        await uploadPanel(page).getByText('The server does not respond').first().waitFor();
        await cluster.start(own);
      }
      await finishUploads(page, `${SMALL_FILES + 1} files uploaded`, STEP_MS);
      for (const [name, content] of Object.entries(files)) {
        expect((await request('GET', `box/in/${name}`)).equals(content), name).toBe(true);
        stored.push(`in/${name}`);
      }
      if (victim === owner) {
        expect(indexOwner(cluster)).not.toBe(owner);
        await cluster.start(owner);
        await cluster.ready(owner);
      }
    }
    const versions: { name: string }[] = JSON.parse(String(await request('GET', 'box?versions&format=json')));
    expect(versions.map(({ name }) => name)).toEqual(['in/', ...stored.sort()]);
  });
});
