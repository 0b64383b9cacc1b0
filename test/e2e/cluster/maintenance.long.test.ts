import { expect, it } from 'vitest';
import { startCluster } from '../support/cluster.ts';
import { eventually } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

it('a drained node gives up volumes and the leadership, and maintenance outlasts its restart', async () => {
  const cluster = await startCluster();
  const restart = async (node: string, whileDown?: () => Promise<void>) => {
    await cluster.terminate(node);
    await whileDown?.();
    await cluster.start(node);
    await cluster.ready(...cluster.names);
  };
  const { request } = cluster.admin('n1');
  const drain = (node: string, maintenance = false) => request('drainNode', { body: { node, maintenance } });
  const _resume = (node: string) => request('resumeNode', { body: { node } });
  const modes = async () => (await request('clusterStatus')).nodes.map(({ drained }) => drained ?? '-').join(' ');
  const makeLeader = (to: string) => request('transferLeader', { body: { to } });
  await cluster.createVolume('disk', '32M', 'n3');
  await makeLeader('n1');

  await drain('n1');
  await eventually('n1 no longer leads', async () => ((await cluster.leader('n1')) ?? 'n1') !== 'n1');
  const writer = await Writer.start({ uri: cluster.uri('disk', 'n1'), seed: 53, zeroes: true });
  await writer.progress(30);
  await drain('n3');
  expect([await cluster.owner('disk'), await modes()]).toEqual(['n2', 'until-restart - until-restart']);
  await expect(makeLeader('n1')).rejects.toMatchObject({ code: 'conflict' });

  await restart('n3');
  expect(await cluster.json('node', 'drain', 'n2', '--maintenance')).toEqual({ node: 'n2', moved: 1 });
  await restart('n2', async () => expect(await modes()).toBe('until-restart maintenance -'));
  await eventually('the only serving node leads', async () => (await cluster.leader('n1')) === 'n3');
  expect([await cluster.owner('disk'), await modes()]).toEqual(['n3', 'until-restart maintenance -']);

  await drain('n3');
  await writer.progress(30);
  expect(await cluster.json('node', 'resume', 'n2')).toEqual({ node: 'n2', wasDrained: true });
  await eventually('the resumed node leads', async () => (await cluster.leader('n1')) === 'n2');
  const { events } = await request('listEvents', { query: {} });
  expect(events.map(({ message }) => message)).toEqual(
    expect.arrayContaining([
      'n1 is drained until it restarts or is resumed',
      'n2 is in maintenance until it is resumed',
      'n2 was resumed',
    ]),
  );
  await writer.verifyAndReattach(cluster.uri('disk', 'n2'));
  expect([writer.errors, writer.disconnects]).toEqual([[], 0]);
}, 600_000);
