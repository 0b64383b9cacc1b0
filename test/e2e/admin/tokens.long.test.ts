/** Tokens in a cluster of real daemons, through a paused node, the leader's death and the loss of the majority. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import type { AuditView } from '../../../src/api/admin.ts';
import { createToken, openAdminPorts } from '../support/admin-ports.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';

daemonTest('a token works on every node until it is revoked, and reads need no majority', async () => {
  const cluster = await startCluster();
  const send = await openAdminPorts(cluster);
  const { names } = cluster;
  const statuses = (nodes: readonly string[], token: string, route = 'GET /v1/whoami') =>
    Promise.all(nodes.map(async (node) => (await send(node, token, route)).status));
  const { token: anna } = await cluster.json<{ token: string }>(
    ...'token create anna --role operator --expires 30d'.split(' '),
  );
  expect(await statuses(names, anna)).toEqual([200, 200, 200]);
  const [reader, root] = [
    await createToken(cluster, 'prometheus', 'reader'),
    await createToken(cluster, 'root', 'admin'),
  ];
  expect(await cluster.json('token', 'ls')).toMatchObject([
    { name: 'anna', role: 'operator', expiresAt: expect.any(String), expired: false },
    { name: 'prometheus', role: 'reader', expiresAt: null },
    { name: 'root', role: 'admin' },
  ]);

  const { id } = (await send('n2', anna, 'POST /v1/volumes', { name: 'disk', size: 1 << 20 })).json;
  const label = { 'archipelago/account': 'demo' };
  expect((await send('n3', anna, `POST /v1/volumes/id:${id}/labels`, label)).status).toBe(403);
  expect((await send('n1', anna, `DELETE /v1/volumes/id:${id}`)).status).toBe(200);
  const audit: AuditView = (await send('n2', root, 'GET /v1/audit')).json;
  expect(audit.entries.filter(({ caller }) => caller === 'anna')).toMatchObject([
    { node: 'n1', operation: 'removeVolume', target: 'disk', kind: 'change' },
    { node: 'n3', operation: 'labelVolume', target: 'disk', kind: 'refusal' },
    { node: 'n2', operation: 'createVolume', target: 'disk', kind: 'change' },
  ]);

  // The nodes store their registries once per second. The tokens must be stored, and the revocation need not be.
  await sleep(2000);

  // A follower misses the revocation, and gets a request before it can catch up.
  const leader = (await cluster.leader('n1'))!;
  const [paused, other] = names.filter((name) => name !== leader) as [string, string];
  cluster.signal(paused, 'SIGSTOP');
  expect(await cluster.jsonVia(other, 'token', 'rm', 'anna')).toMatchObject({ name: 'anna', backedUp: true });
  const late = statuses([paused], anna, 'GET /v1/volumes');
  expect(await statuses([leader, other], anna)).toEqual([403, 403]);
  cluster.signal(paused, 'SIGCONT');
  expect(await late).toEqual([403]);

  await cluster.kill(leader);
  await cluster.ready(paused, other);
  expect(await statuses([paused, other], anna)).toEqual([403, 403]);
  expect((await send(other, root, 'GET /v1/audit')).json.missing).toEqual([leader]);

  // The last node restarts, so it has only its own disk.
  await cluster.kill(paused, other);
  await cluster.start(other);
  await expect.poll(() => statuses([other], '', 'GET /healthz'), { timeout: 60_000 }).toEqual([200]);
  expect(await statuses([other], '', 'GET /readyz')).toEqual([503]);
  for (const route of ['GET /v1/cluster', 'GET /metrics', 'GET /v1/whoami']) {
    expect(await statuses([other], reader, route), route).toEqual([200]);
    expect(await statuses([other], anna, route), route).toEqual([403]);
  }

  const logs = names.map((name) => readFileSync(join(cluster.directory, name, 'node.log'), 'utf8')).join('');
  expect(logs).toContain('"caller":"anna"');
  for (const token of [anna, reader, root]) expect(logs).not.toContain(token.slice(-64));
});
