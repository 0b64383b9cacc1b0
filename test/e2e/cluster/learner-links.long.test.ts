/** The links between two learners, which exist only while they are in use. */
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

daemonTest('a forwarding session keeps its link between learners, and idle links have no series', async () => {
  const cluster = await startCluster({ nodes: 7 });
  for (const name of ['n8', 'n9']) {
    const { token } = await cluster.json<{ token: string }>('cluster', 'invite');
    await cluster.json('cluster', 'join', token, '--name', name);
  }
  await cluster.up();
  const { nodes } = await eventually('seven voters', async () => {
    const status = await cluster.status();
    return status.nodes.filter(({ role }) => role === 'voter').length === 7 && status;
  });
  const named = (wanted: string) => nodes.filter(({ role }) => role === wanted).map(({ name }) => name);
  const [here, there] = named('learner') as [string, string];
  const links = async (node: string) => {
    const text = await run('curl', ['-sf', '--unix-socket', cluster.node(node).adminSocket, 'http://node/metrics']);
    const series = text.matchAll(/^archipelago_link_up\{peer="(\w+)",process="(\w+)"\} (\d)/gm);
    return Array.from(series, ([, peer, process, value]) => `${process} ${peer} ${value}`).join();
  };
  const toVoters = named('voter').map((name) => `control ${name} 1`);

  await cluster.createVolume('disk', '16M');
  const writer = await NbdClient.connect(cluster.uri('disk', there));
  await writer.write(0, Buffer.alloc(512, 7));
  const reader = await NbdClient.connect(cluster.uri('disk', here));
  expect(Buffer.from(await reader.read(0, 512))).toEqual(Buffer.alloc(512, 7));
  // The snapshot calls the owner over a control link, which is then idle for less time than the data link.
  await cluster.jsonVia(here, 'volume', 'snapshot', 'disk', 'base');
  expect(await links(here)).toContain(`control ${there} 1`);
  await eventually('only the session', async () => (await links(here)) === [...toVoters, `data ${there} 1`].join());
  await reader.close();
  await eventually('only the voters', async () => (await links(here)) === toVoters.join());

  await cluster.kill(there);
  await eventually('a voter reports it', async () => (await links(named('voter')[0]!)).includes(`control ${there} 0`));
  expect(await links(here)).toBe(toVoters.join());
});
