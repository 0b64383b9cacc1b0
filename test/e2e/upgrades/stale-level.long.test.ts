/** Version 0.5.0 raises the feature level from 3 to 5, while the control process of a newer node is paused. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { earlierVersion } from '../../../chaos/process/released.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';

daemonTest('a gateway that has missed the raise waits for it, and then serves a public link', async () => {
  const launcherOf = async (level: 3 | 5) => join(await earlierVersion(level), 'bin/archipelago.js');
  const cluster = await startCluster({ launcher: await launcherOf(3), store: 'file' });
  const service = await serveObjects(cluster, 'box');
  await cluster.killAll();
  for (const node of ['n1', 'n2', 'n3']) {
    cluster.launcher = node === 'n1' ? await launcherOf(5) : LAUNCHER;
    await cluster.start(node);
  }
  await cluster.ready();
  const send = (node: number, method: string, headers = {}) =>
    eventually(`node ${node + 1} serves a ${method}`, async () => {
      const response = await requestObject(service, node, 'box/a', { method, headers, timeoutMs: 60_000 });
      return typeof response !== 'string' && response.status < 300 && response;
    });
  for (const node of [0, 1, 2]) await send(node, 'PUT');
  await cluster.admin('n1').request('transferLeader', { body: { to: 'n1' } });

  cluster.signalControl('n3', 'SIGSTOP');
  await cluster.cli(['cluster', 'upgrade', '--finish'], { via: 'n1' });
  await send(0, 'POST', { 'x-object-public': 'true' });
  const link = new URL((await send(1, 'HEAD')).headers.get('x-object-public')!, service.storageUrls[1]);
  const download = fetch(new URL(link.pathname, service.storageUrls[2]));
  // These round trips give a gateway that does not wait the time to respond.
  for (let count = 0; count < 20; count++) await fetch(new URL('/healthcheck', service.storageUrls[2]));
  cluster.signalControl('n3', 'SIGCONT');
  expect((await download).status).toBe(200);
});
