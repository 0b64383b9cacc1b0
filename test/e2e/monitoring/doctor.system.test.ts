/** `archipelago doctor` on real daemons. The slower conditions are in doctor-faults and doctor-ceph. */
import { chmodSync, mkdirSync, readdirSync, renameSync } from 'node:fs';
import { expect, it } from 'vitest';
import { longOnly } from '../../support/long-only.ts';
import { startCluster } from '../support/cluster.ts';
import { applyRemedy, finding, problems } from '../support/doctor.ts';
import { run } from '../support/processes.ts';

it('finds nothing in a healthy cluster, and then open sockets, a low file limit and nodes that are down', async () => {
  const cluster = await startCluster({ store: 'file' });
  expect(await problems(cluster)).toEqual([]);
  const { nodes } = await cluster.admin('n2').request('diagnostics');
  expect(nodes.flatMap(({ workers = [] }) => workers)).toContainEqual(expect.objectContaining({ name: 'gc' }));

  chmodSync(cluster.node('n2').nbdSocket, 0o666);
  await run('prlimit', ['--pid', String(cluster.dataPid('n3')), '--nofile=1024:1024']);
  const found = await problems(cluster);
  expect(found).toEqual([
    finding('error', 'sockets', `${cluster.node('n2').nbdSocket} has the permissions 0666`),
    finding('warning', 'file-limits', 'Node n3 has a low limit of open files: 1024 in the data process.'),
  ]);
  await applyRemedy(found[0]!, /^chmod/);

  await cluster.kill('n3');
  expect(await problems(cluster, '--node', 'n2')).toContainEqual(
    finding('error', 'node', 'Node n3 is down or unreachable'),
  );

  await cluster.kill('n1', 'n2');
  expect(await problems(cluster)).toEqual([
    ...cluster.names.map((name) => finding('error', 'node', `Node ${name} is down`)),
    finding('unchecked', 'node', 'Quorum, versions, clocks'),
  ]);
});

longOnly(it)('finds a missing backup mount before any run, and a split group', async () => {
  const cluster = await startCluster({ nodes: 1, store: 'file' });
  const target = `${cluster.directory}/backups`;
  await cluster.json('account', 'create', 'demo');
  for (const name of ['root', 'data']) {
    await cluster.json('volume', 'create', name, '--size', '1M', '--label', 'tier=gold', '--label', 'vm=web');
    const settings = ['--label', 'tier=gold', '--cron', '0 0 29 2 *', '--keep', '1', '--to', target];
    await cluster.json('schedule', 'create', name, ...settings);
  }
  await cluster.json('schedule', 'update', 'root', '--group-by', 'vm');
  expect(await problems(cluster)).toEqual([]);

  renameSync(target, `${target}.unmounted`);
  mkdirSync(target);
  await cluster.json('volume', 'label', 'root', 'archipelago/account=demo');
  await cluster.json('account', 'create', 'other');
  const labels = { tier: 'gold', vm: 'web' };
  await cluster.admin('n1').request('createVolume', { body: { name: 'web', size: 4096, labels, account: 'other' } });
  expect(await problems(cluster)).toMatchObject([
    { finding: `Node n1 cannot use the backup target ${target}.`, remedy: expect.stringContaining('mount') },
    { finding: 'Schedule root splits a group of volumes.', reason: expect.stringContaining("'data'") },
  ]);
  expect(readdirSync(target)).toEqual([]);

  await cluster.json('volume', 'label', 'data', 'archipelago/account=demo');
  for (const name of ['root', 'data']) await cluster.json('schedule', 'pause', name);
  expect(await problems(cluster)).toEqual([finding('warning', 'schedules', 'paused')]);
});
