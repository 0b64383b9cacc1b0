/** Real daemons replace dead voters, and a node that missed it finds a cluster whose members it has never seen. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { RawAdminClient } from '../../../chaos/process/raw-admin.ts';
import type { ClusterView } from '../../../src/api/admin.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';

/** Also reaches the nodes that `up` has not started. */
const adminOf = (cluster: Cluster, name: string) =>
  new RawAdminClient(join(cluster.directory, name, 'admin.sock'), systemClock);

/** Resolves to no nodes while `via` is starting. */
function viewOf(cluster: Cluster, via: string): Promise<Pick<ClusterView, 'nodes' | 'quorum'>> {
  return adminOf(cluster, via)
    .call<ClusterView>('GET', '/v1/cluster')
    .catch(() => ({ nodes: [], quorum: false }));
}

function reach(cluster: Cluster, via: string, voters: string) {
  return eventually(
    `the voters are ${voters}`,
    async () => {
      const { nodes, quorum } = await viewOf(cluster, via);
      const names = nodes.filter(({ role }) => role === 'voter').map(({ name }) => name);
      return quorum && names.join(' ') === voters;
    },
    60_000,
  );
}

function prepend(cluster: Cluster, name: string, keys: string): void {
  const file = join(cluster.directory, name, 'node.toml');
  writeFileSync(file, `${keys}\n${readFileSync(file, 'utf8')}`);
}

async function joinNode(cluster: Cluster, name: string, ...options: string[]): Promise<void> {
  const { token } = await cluster.jsonVia<{ token: string }>('n1', 'cluster', 'invite');
  await cluster.json('cluster', 'join', token, '--name', name, ...options);
  prepend(cluster, name, 'replaceVoterAfterMs = 3000');
}

daemonTest('a learner replaces a dead voter, and a node that was away finds the new leader in the store', async () => {
  const cluster = await startCluster({ nodes: 1 });
  await joinNode(cluster, 'away', '--no-voter');
  await cluster.up();
  await cluster.kill('away');
  for (const name of ['n2', 'n3']) await joinNode(cluster, name, '--zone', 'rack1');
  await joinNode(cluster, 'n4', '--zone', 'rack1');
  for (const name of ['n2', 'n3']) await cluster.start(name);
  await reach(cluster, 'n2', 'n1 n2 n3');
  await reach(cluster, 'n3', 'n1 n2 n3');
  await cluster.start('n4');
  await cluster.kill('n1');
  await eventually('n4 has a lease', async () => (await viewOf(cluster, 'n2')).nodes.at(-1)?.lease === true, 60_000);
  await reach(cluster, 'n2', 'n2 n3 n4');

  await cluster.start('away');
  await eventually('away has a lease', async () => (await viewOf(cluster, 'n2')).nodes[0]?.lease === true, 60_000);
  expect((await viewOf(cluster, 'away')).nodes).toMatchObject([
    { name: 'away', role: 'learner', mayVote: false, up: true },
    { name: 'n1', role: 'learner', up: false },
    ...['n2', 'n3', 'n4'].map((name) => ({ name, role: 'voter', zone: 'rack1', up: true })),
  ]);
  const { events } = await adminOf(cluster, 'n2').call<{ events: { message: string }[] }>('GET', '/v1/events/recent');
  expect(events.map(({ message }) => message)).toContain(
    'n4 gained a vote, and n1 lost a vote; the cluster has 3 voters',
  );
});
