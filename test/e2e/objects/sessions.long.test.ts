/** The listener of the files page on real daemons. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { filesUrl, gatewayUrl } from '../../../src/daemon/announced.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';

daemonTest(
  'the page opens before the first account, and sessions and tickets begin and end at every node',
  async () => {
    const cluster = await startCluster({ nodes: 3 });
    const configs = ['n1', 'n2', 'n3'].map((name) => loadConfig(join(cluster.directory, name, 'node.toml')));
    const pages = configs.map((config) => filesUrl(config)!);
    const gateways = configs.map(({ objects }) => gatewayUrl(objects)!);
    const first = await fetch(pages[0]!);
    expect(await first.text()).toContain('<script');
    expect(first.headers.get('content-security-policy')).toContain(`media-src ${gateways[0]}`);

    const { key } = await cluster.json<{ key: string }>('account', 'create', 'demo');
    for (const page of pages)
      await eventually('the page is served', () =>
        fetch(`${page}/healthcheck`).then(
          ({ ok }) => ok,
          () => false,
        ),
      );
    const headers = { 'x-auth-token': '' };
    const send = (node: number, method: string, path: string, body?: object) =>
      fetch(`${pages[node]}/v1/${path}`, { method, headers, body: body ? JSON.stringify(body) : null });
    const session = await send(0, 'POST', 'session', { user: 'demo:admin', key });
    headers['x-auth-token'] = ((await session.json()) as { token: string }).token;
    await send(1, 'PUT', 'AUTH_demo/box');
    await send(2, 'PUT', 'AUTH_demo/box/x', {});
    const ticket = await send(1, 'POST', 'tickets', { bucket: 'box', folder: '' });
    const { pathname } = new URL(((await ticket.json()) as { url: string }).url);
    const statuses = () => Promise.all(gateways.map(async (gateway) => (await fetch(gateway + pathname)).status));
    expect(await statuses()).toEqual([200, 200, 200]);
    expect((await send(2, 'DELETE', 'session')).status).toBe(204);
    expect(await statuses()).toEqual([403, 403, 403]);
    expect((await send(0, 'GET', 'whoami')).status).toBe(401);
  },
);
