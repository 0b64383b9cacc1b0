/** A node raises an older cluster to the floor before it serves, and names the members that prevent that. */
import { rmSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { AssessedCluster } from '../../../src/api/cluster.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { loadOrCreateIdentity } from '../../../src/net/index.ts';
import { FLOOR_LEVEL } from '../../../src/registry/levels.ts';
import { prepareDirectory } from '../../../src/setup/local/directory.ts';
import { requireTools } from '../../support/tools.ts';
import { type Cluster, newCluster } from '../support/cluster.ts';
import { runToEnd } from '../support/processes.ts';
import { expectData, expectNoRefusedCommand, expectVolumes, logOf, unpackCluster } from '../support/samples.ts';
import { eventually } from '../support/wait.ts';

const socketOf = (cluster: Cluster, node: string) => `${nodePaths(cluster.directory, node).directory}/admin.sock`;
/** Without `--json`, as an operator reads it. */
const cli = (cluster: Cluster, node: string, ...args: string[]) =>
  runToEnd(process.execPath, [cluster.launcher, ...args, '--socket', socketOf(cluster, node)]);

/** Waits until the running nodes serve. `up` finds nothing to start, and only lists them in cluster.json. */
async function whenServing(cluster: Cluster): Promise<void> {
  expect((await cluster.cli(['up', '--detach'])).error).toMatchObject({ code: 'already-running' });
  await cluster.ready();
}

const lose = (cluster: Cluster, ...nodes: string[]) => {
  for (const node of nodes) rmSync(nodePaths(cluster.directory, node).directory, { recursive: true });
};

/** Resolves to the node's status once it waits for exactly these members. */
function waitingFor(cluster: Cluster, node: string, hasQuorum: boolean, names: string[]) {
  return eventually(`${node} waits for ${names}`, async () => {
    const { stdout } = await cli(cluster, node, 'cluster', 'status', '--json');
    const status: AssessedCluster | null = stdout === '' ? null : JSON.parse(stdout);
    const waits = String(status?.waitsFor?.map(({ name }) => name)) === String(names);
    return waits && status?.quorum === hasQuorum ? status : null;
  });
}

async function expectRemovalEndsWait(sample: string): Promise<void> {
  const cluster = await unpackCluster(sample, 'killed');
  lose(cluster, 'n3');
  await cluster.start('n1');
  await cluster.start('n2');
  const wait = `waits for n3 (${sample})`;
  for (const node of ['n1', 'n2']) {
    const { level, nodes } = await waitingFor(cluster, node, true, ['n3']);
    expect(level).toBeLessThan(FLOOR_LEVEL);
    expect(nodes.map(({ lease }) => lease)).toEqual([false, false, false]);
    await eventually(`${node} logs its wait`, () => logOf(cluster, node).includes(wait) || null);
  }
  for (const command of ['cluster status', 'cluster upgrade', 'health'])
    expect((await cli(cluster, 'n1', ...command.split(' '))).stdout.replace(/\s+/g, ' '), command).toContain(wait);
  for (const command of ['volume ls', 'volume create new --size 1M', 'gc run', 'account create new']) {
    const { status, stderr } = await cli(cluster, 'n1', ...command.split(' '));
    expect([command, status === 0, stderr]).toEqual([command, false, expect.stringContaining(wait)]);
  }
  expect(cluster.gatewayPids('n1')).toEqual([]);

  expect(await cli(cluster, 'n1', 'cluster', 'remove', 'n3', '--force')).toMatchObject({ status: 0 });
  await whenServing(cluster);
  expect(await cluster.status('n2')).toMatchObject({ level: FLOOR_LEVEL });
  await expectData(cluster, sample);
  expect(logOf(cluster, 'n1') + logOf(cluster, 'n2')).toContain('raised the feature level, which cannot be undone');
  expectNoRefusedCommand(cluster);
}

requireTools(['tar'])('a cluster below the floor', () => {
  it('waits for a lost member, names it, and serves after its removal', () => expectRemovalEndsWait('0.6.0'));

  describe('of any release', () => {
    it.each(['0.1.0', '0.3.0', '0.4.0'])('serves after the removal of a lost member of %s', expectRemovalEndsWait);

    it.each(['0.1.0', '0.6.0'])('is recovered from one node of %s', async (sample) => {
      const cluster = await unpackCluster(sample, 'killed');
      lose(cluster, 'n2', 'n3');
      await cluster.start('n1');
      const { health } = await waitingFor(cluster, 'n1', false, ['n2', 'n3']);
      expect(health.findings[1]).toMatchObject({
        code: 'upgrade-blocked',
        hint: expect.stringContaining('node recover'),
      });
      await cluster.terminate('n1');
      await cluster.json('node', 'recover', '--config', nodePaths(cluster.directory, 'n1').config, '--i-accept-loss');
      await cluster.start('n1');
      await whenServing(cluster);
      expect(await cluster.status('n1')).toMatchObject({ level: FLOOR_LEVEL });
      await expectVolumes(cluster, sample);
    });

    it('lets `up` name a lost member, and complete after its removal', async () => {
      const cluster = await unpackCluster('0.6.0', 'stopped');
      lose(cluster, 'n3');
      const up = cluster.cli(['up', '--detach', '--data', cluster.directory, '--timeout', '30s']);
      expect((await up).stderr).toContain('cluster remove n3');
      const second = cluster.up();
      await waitingFor(cluster, 'n1', true, ['n3']);
      expect(await cli(cluster, 'n1', 'cluster', 'remove', 'n3')).toMatchObject({ status: 0 });
      await second;
      await expectData(cluster, '0.6.0');
    });
  });
});

it('a new cluster serves at the floor with two of its three first members', async () => {
  const ceph = { conf: null, user: null, mapsPool: null, blocksPool: null, namespace: null };
  const shape = { nodes: 3, store: 'file', ceph, listen: null, storeDirectory: null } as const;
  const cluster = await newCluster(async (directory) => {
    await prepareDirectory(directory, shape, async (path) => (await loadOrCreateIdentity(path)).peerId);
  });
  await cluster.start('n1');
  await cluster.start('n2');
  const create = () => cli(cluster, 'n2', 'volume', 'create', 'disk', '--size', '1M', '--if-missing');
  await eventually('a volume is created', async () => (await create()).status === 0);
  const status = JSON.parse((await cli(cluster, 'n2', 'cluster', 'status', '--json')).stdout);
  expect([status.level, status.waitsFor]).toEqual([FLOOR_LEVEL, undefined]);
});
