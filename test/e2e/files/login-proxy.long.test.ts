/** Both pages behind a reverse proxy that demands its cookie and an HTTP Basic login with every request. */
import { once } from 'node:events';
import { createServer, request as forward } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect } from 'vitest';
import { filesUrl, gatewayUrl } from '../../../src/daemon/announced.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { freePorts } from '../../../src/setup/local/ports.ts';
import { createBucket, see } from '../../gateway/files/controls.ts';
import { requireTools } from '../../support/tools.ts';
import { openPage, shareBrowser } from '../support/browser.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { openFiles } from '../support/files-page.ts';
import { configOf, reconfigure } from '../support/health/fault.ts';
import { atTestEnd } from '../support/processes.ts';
import { finishUploads, pick, writeLocalFiles } from '../support/uploads.ts';

const context = { httpCredentials: { username: 'anna', password: 'proxy' } };

async function startProxy(upstream: string) {
  const refused: string[] = [];
  const server = createServer((request, response) => {
    const { url = '', method, headers } = request;
    if (headers.authorization === undefined) return void response.writeHead(401, { 'www-authenticate': 'Basic' }).end();
    if (headers.authorization !== `Basic ${btoa('anna:proxy')}` || (url !== '/' && headers.cookie !== 'login=1')) {
      refused.push(`${method} ${url}`);
      return void response.writeHead(403).end();
    }
    const relayed = forward(new URL(url, upstream), { method, headers }, (reply) => {
      response.writeHead(reply.statusCode!, { ...reply.headers, 'set-cookie': 'login=1; Path=/' }).flushHeaders();
      reply.on('error', () => response.destroy()).pipe(response);
    });
    request.pipe(relayed.on('error', () => response.destroy()));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  atTestEnd(() => server.close().closeAllConnections());
  return { origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, refused };
}

requireTools(['chromium'])('a login proxy', () => {
  const browser = shareBrowser();

  daemonTest('admits the dashboard and the files page', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file' });
    const listen = `127.0.0.1:${(await freePorts(1, '127.0.0.1'))[0]}`;
    await reconfigure(cluster, 'n1', { http: { listen } });
    const config = loadConfig(configOf(cluster, 'n1'));
    const { token } = await cluster.json<{ token: string }>('token', 'create', 'ops', '--role', 'reader');
    const { key } = await cluster.json<{ key: string }>('account', 'create', 'demo');
    const [admin, files] = [await startProxy(`http://${listen}`), await startProxy(filesUrl(config)!)];
    await Promise.all([`http://${listen}`, filesUrl(config)!].map((url) => fetch(url).then((reply) => reply.text())));

    const dashboard = await openPage(browser(), `${admin.origin}/#/volumes`, context);
    await dashboard.locator('form input').fill(token);
    await Promise.all([dashboard.waitForResponse(/\/v1\/events\?include/), dashboard.keyboard.press('Enter')]);
    await cluster.json('volume', 'create', 'behind-proxy', '--size', '1M');
    await see(dashboard, 'behind-proxy');

    const gatewayOrigin = gatewayUrl(config.objects)!;
    const page = await openFiles(browser(), files.origin, { user: 'demo:admin', key, gatewayOrigin, context });
    await createBucket(page, 'box');
    await pick(page, writeLocalFiles({ 'a.txt': 'text' })('a.txt'));
    await finishUploads(page, '1 file uploaded');
    expect([...admin.refused, ...files.refused]).toEqual([]);
  });
});
