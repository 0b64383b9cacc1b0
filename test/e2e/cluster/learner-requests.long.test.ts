/** Requests at one learner that concern another: they pass through a voter, and rely on the leader's reports. */
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';

daemonTest('a snapshot reader on a learner is counted at once, also after a leader change', async () => {
  const cluster = await startCluster({ nodes: 7 });
  for (const name of ['n8', 'n9']) {
    const { token } = await cluster.json<{ token: string }>('cluster', 'invite');
    await cluster.json('cluster', 'join', token, '--name', name);
  }
  await cluster.up();
  const { nodes, leader } = await eventually('seven voters', async () => {
    const status = await cluster.status();
    return status.nodes.filter(({ role }) => role === 'voter').length === 7 && status;
  });
  const [here, there] = nodes.filter(({ role }) => role === 'learner').map(({ name }) => name) as [string, string];
  const run = <Value>(...args: string[]) => cluster.jsonVia<Value>(here, ...args);
  const remove = () => cluster.cli(['volume', 'rm', 'base'], { via: here });
  await cluster.createVolume('disk', '16M');
  await run('volume', 'snapshot', 'disk', 'base');

  const reader = await NbdClient.connect(cluster.uri('base', there));
  expect((await remove()).stderr).toContain('has 1 attached client');
  expect(await cluster.info('base', here)).toMatchObject({ clients: 1, attached: [{ node: there }] });
  expect((await cluster.status(here)).nodes).toContainEqual(
    expect.objectContaining({ name: there, up: true, clients: expect.objectContaining({ attached: 1 }) }),
  );
  expect(await run('top')).toMatchObject({ missing: [], volumes: [{ name: 'base', clients: 1 }] });

  await cluster.kill(leader!);
  await eventually('a new leader', async () => ![null, leader].includes(await cluster.leader(here)));
  expect((await remove()).stderr).toContain('has 1 attached client');
  expect(await run('volume', 'disconnect', 'base')).toMatchObject({ disconnected: 1 });
  await expect(reader.read(0, 512)).rejects.toThrow();
  await run('volume', 'rm', 'base');

  await cluster.kill(there);
  const down = (await cluster.status(here)).nodes.filter(({ up }) => !up).map(({ name }) => name);
  expect(down).toEqual([leader, there].sort());
});
