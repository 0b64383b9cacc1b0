/** S3 clients with default retries behind the guide's HAProxy, while nodes fail. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { indexOwner } from '../../../chaos/process/file-service.ts';
import type { TopView } from '../../../src/gateway/cli/top/view.ts';
import { requireTools } from '../../support/tools.ts';
import { HAPROXY_TOOLS, startBalancedCluster } from '../support/haproxy.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const WORKLOAD = join(import.meta.dirname, '../../support/fixtures/s3-workload.ts');
const ROUNDS = 20;
const OPTIONS = { timeout: 600_000 };

type Site = Awaited<ReturnType<typeof startBalancedCluster>>;

/** Returns the owner of the object index, which the readiness checks have opened. */
async function untilServing({ cluster, expectServers }: Site): Promise<string> {
  await eventually('the object index has an owner', () => indexOwner(cluster), 120_000);
  await expectServers(cluster.names);
  return indexOwner(cluster)!;
}

/** Runs the client before, during and after `event`, and returns its totals. */
async function withWorkload({ asClient, endpoint }: Site, bucket: string, event: () => Promise<unknown>) {
  const client = spawn('nsenter', [...asClient, process.execPath, WORKLOAD, endpoint, bucket], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  atTestEnd(() => client.kill());
  const closed = once(client, 'close');
  let output = '';
  client.stdout.on('data', (chunk) => {
    output += chunk;
  });
  const expectProgress = async () => {
    const goal = output.length + ROUNDS;
    await eventually('the client continues', () => client.exitCode !== null || output.length >= goal, 120_000);
    expect(client.exitCode).toBeNull();
  };
  await expectProgress();
  await event();
  await expectProgress();
  client.stdin.end();
  expect(await closed).toEqual([0, null]);
  return `${bucket}: ${output.trim()}`;
}

/** Fails the node that is both the leader and the owner of the object index. */
async function survive(site: Site, bucket: string, fail: (node: string) => Promise<unknown>) {
  const { cluster, expectServers } = site;
  const victim = await untilServing(site);
  return withWorkload(site, bucket, async () => {
    await cluster.admin(victim).request('transferLeader', { body: { to: victim } });
    await fail(victim);
    await expectServers(cluster.names.filter((node) => node !== victim));
  });
}

requireTools([...HAPROXY_TOOLS, 'aws'])('behind HAProxy', () => {
  it('the SDK works with a node down, and `top` shows its traffic', OPTIONS, async () => {
    const site = await startBalancedCluster();
    const { cluster } = site;
    const spared = [await untilServing(site), await cluster.leader('n1')];
    const victim = cluster.names.find((node) => !spared.includes(node))!;
    await cluster.kill(victim);
    await site.expectServers(cluster.names.filter((node) => node !== victim));
    const top = async () => (await cluster.json<TopView>('top')).objects;
    const expected = { missing: [victim], accounts: [{ name: 'demo' }], buckets: [{ name: 'busy' }] };
    await withWorkload(site, 'busy', () => expect.poll(top, { timeout: 120_000 }).toMatchObject(expected));
  });

  it('the SDK sees no error while a node is cut off, returns, or is killed', OPTIONS, async ({ annotate }) => {
    const site = await startBalancedCluster();
    for (const from of ['nodes', 'everything'] as const) {
      await annotate(await survive(site, `cut-from-${from}`, (node) => site.cutOff(node, from)));
      await withWorkload(site, `back-to-${from}`, () => site.reconnect().then(() => untilServing(site)));
    }
    await annotate(await survive(site, 'killed', (node) => site.cluster.kill(node)));
  });

  it('awscli completes large transfers while a node is killed', OPTIONS, async () => {
    const { cluster, asClient, endpoint, expectServers } = await startBalancedCluster();
    const aws = (...args: string[]) =>
      run('nsenter', [...asClient, '/usr/bin/aws', '--endpoint-url', endpoint, ...args], {
        directory: cluster.directory,
      });
    const content = Buffer.alloc(96 << 20, 'a large object');
    writeFileSync(join(cluster.directory, 'sent'), content);
    await expectServers(cluster.names);
    await aws('s3', 'mb', 's3://large');
    for (const [from, to, rate] of [
      ['sent', 's3://large/file', 'writeBytesPerSecond'],
      ['s3://large/file', 'received', 'readBytesPerSecond'],
    ] as const) {
      const killBusyNode = async () => {
        const busy = async () =>
          (await cluster.admin('n1').request('objectLoad')).nodes.find((node) => node[rate] > 10_000)?.name;
        const victim = await eventually('the transfer has begun', busy, 120_000);
        await cluster.kill(victim);
        return victim;
      };
      const [victim] = await Promise.all([killBusyNode(), aws('s3', 'cp', from, to)]);
      if (to === 'received') break;
      await expectServers(cluster.names.filter((node) => node !== victim));
      await cluster.start(victim);
      await expectServers(cluster.names);
    }
    expect(readFileSync(join(cluster.directory, 'received')).equals(content)).toBe(true);
  });
});
