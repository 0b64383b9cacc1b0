/** The event history of real daemons across upgrades, restarts, snapshots and a restore, and clients that misbehave. */
import { appendFileSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect } from 'vitest';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { previousLauncher } from '../../../chaos/process/released.ts';
import { forEachBounded } from '../../../src/base/index.ts';
import { freePorts } from '../../../src/setup/local/ports.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { EventClient, followByCli } from '../support/events.ts';
import { NewNode } from '../support/new-node.ts';
import { atTestEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const logOf = (cluster: Cluster, node: string) => readFileSync(join(cluster.directory, node, 'node.log'), 'utf8');
const hasCreated = (client: EventClient, name: string) =>
  eventually(`the client has the creation of ${name}`, () =>
    client.messages.includes(`Volume ${name} (1M) was created`),
  );

async function restart(cluster: Cluster, node: string): Promise<void> {
  await cluster.terminate(node);
  await cluster.start(node);
  await cluster.ready();
}

/** Sets 64 labels of about 20 KB in all. */
function setLabels(cluster: Cluster, node: string, value: string): Promise<unknown> {
  const entries = Array.from({ length: 64 }, (_, key) => [`${key}`.padEnd(63, 'k'), value.padEnd(255, 'v')]);
  return cluster.admin(node).request('labelVolume', { name: 'first', body: Object.fromEntries(entries) });
}

daemonTest('the history survives a rolling upgrade, and a rolling restart', async () => {
  const cluster = await startCluster({ launcher: await previousLauncher() });
  cluster.launcher = LAUNCHER;
  await restart(cluster, 'n1');
  const { lastId: start } = await cluster.admin('n1').request('listEvents');
  await cluster.createVolume('old', '1M');
  for (const node of ['n2', 'n3', 'n1']) await restart(cluster, node);
  await cluster.createVolume('new', '1M');
  for (const node of cluster.names) {
    const resumed = await new EventClient(start).connect(cluster.node(node).adminSocket);
    await hasCreated(resumed, 'new');
    expect(resumed.names).toEqual([]);
    expect(resumed.messages).toEqual(
      expect.arrayContaining(['Volume old (1M) was created', expect.stringMatching(/^n2 started .* \(previously /)]),
    );
  }
});

daemonTest('a stream continues when its node catches up by snapshot', async () => {
  const cluster = await startCluster();
  const leader = (await cluster.leader('n1'))!;
  const follower = cluster.names.find((name) => name !== leader)!;
  const { lastId } = await cluster.admin(leader).request('listEvents');
  const [ahead, behind] = [new EventClient(lastId), new EventClient(lastId)];
  await ahead.connect(cluster.node(leader).adminSocket);
  await behind.connect(cluster.node(follower).adminSocket);
  cluster.signal(follower, 'SIGSTOP');
  // More than the log retains, and more events than one page of the history has.
  const values = Array.from({ length: 1500 }, (_, count) => `${count}`);
  await forEachBounded(values, 16, (value) => setLabels(cluster, leader, value));
  await cluster.admin(leader).request('createVolume', { body: { name: 'last', size: 1 << 20 } });
  cluster.signal(follower, 'SIGCONT');
  for (const client of [ahead, behind]) await hasCreated(client, 'last');
  expect(logOf(cluster, follower)).toContain('installing a snapshot');
  expect(behind.names).not.toContain('reset');
  const ids = ({ events }: EventClient) => events.slice(0, values.length).map(({ id }) => id);
  expect(ids(behind)).toEqual(ids(ahead));
});

daemonTest('a client that does not read is disconnected, and a restore resets the others', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const { adminSocket } = cluster.node('n1');
  const client = await new EventClient().connect(adminSocket);
  const stalled = connect(adminSocket).pause();
  atTestEnd(() => void stalled.destroy());
  stalled.write('GET /v1/events?after=0 HTTP/1.1\r\nHost: localhost\r\n\r\n');
  const values = Array.from({ length: 300 }, (_, count) => `${count}`);
  await forEachBounded(values, 16, (value) => setLabels(cluster, 'n1', value));
  await eventually('the stream is closed', () => logOf(cluster, 'n1').includes('closed an event stream'), 120_000);
  expect(client).toMatchObject({ isOpen: true, events: { length: 300 } });
  expect(client.comments).toBeGreaterThan(1);

  await cluster.down();
  const node = new NewNode(cluster, 'n2');
  node.prepare('n1');
  await cluster.json('cluster', 'restore', '--config', node.config);
  await node.start();
  await client.connect(node.admin.socketPath);
  await eventually('the client is reset', () => client.names.includes('reset'));
  await node.json('volume', 'create', 'restored', '--size', '1M');
  await hasCreated(client, 'restored');
});

daemonTest("a reader's command follows over TCP, sees no token, and ends with its own", async () => {
  const cluster = await startCluster({ nodes: 1 });
  await cluster.down();
  const config = join(cluster.directory, 'n1/node.toml');
  const [port] = await freePorts(1, '127.0.0.1');
  appendFileSync(config, `\n[http]\nlisten = "127.0.0.1:${port}"\n`);
  await cluster.up();
  const { token } = await cluster.json<{ token: string }>('token', 'create', 'viewer', '--role', 'reader');
  const command = followByCli(cluster, [], { ARCHIPELAGO_URL: `http://127.0.0.1:${port}`, ARCHIPELAGO_TOKEN: token });
  await eventually('the command has printed the recent events', () => command.events.length > 0);
  await cluster.json('token', 'create', 'other', '--role', 'admin');
  await cluster.createVolume('seen', '1M');
  await eventually('the command has the volume', () => JSON.stringify(command.events).includes('Volume seen'));
  await cluster.json('token', 'rm', 'viewer');
  expect(await command.exited).toBe(1);
  expect(command.events.filter(({ type }) => type.startsWith('token.'))).toEqual([]);
  expect(JSON.stringify(await cluster.json('events'))).toContain('Token viewer with the role reader was revoked');
});

daemonTest('a stream reports the loss of the quorum, and is reset after a recovery', async () => {
  const cluster = await startCluster();
  await cluster.kill('n2', 'n3');
  const cutOff = await new EventClient().connect(cluster.node('n1').adminSocket, { query: '?include=cluster' });
  await eventually('the stream is stale', () => cutOff.names.includes('stale'));
  await eventually('the status has no quorum', () => JSON.stringify(cutOff.named).includes('"quorum":false'));

  // After a recovery, the log index in this id is valid again.
  await cluster.kill('n1');
  await cluster.json('node', 'recover', '--config', join(cluster.directory, 'n1/node.toml'), '--i-accept-loss');
  await cluster.up();
  await cutOff.connect(cluster.node('n1').adminSocket);
  await eventually('the client is reset', () => cutOff.names.includes('reset'));
  await cluster.createVolume('recovered', '1M');
  await hasCreated(cutOff, 'recovered');
  expect((await cluster.json<unknown[]>('events'))[0]).toMatchObject({ type: 'cluster.recovered' });

  await cluster.terminate('n1');
  await eventually('the stream has ended with its node', () => !cutOff.isOpen);
});
