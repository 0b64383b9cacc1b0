/** The rehearsal of a recovery on a copy of the store, as the guide describes it. */
import { cpSync, globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { expect } from 'vitest';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { NewNode } from '../support/new-node.ts';

daemonTest("a rehearsal leaves the original's target unchanged", async () => {
  const cluster = await startCluster({ nodes: 1, store: 'file' });
  const target = temporaryDirectory();
  const [store, copy] = [join(cluster.directory, 'store'), join(cluster.directory, 'copy')];
  await cluster.createVolume('db', '4M');
  await cluster.json('schedule', 'create', 'often', '--all', '--cron', '*/2 * * * * *', '--keep', '2', '--to', target);
  const lastSuccess = async () => (await cluster.admin('n1').request('listSchedules'))[0]!.lastSuccessAt;
  await expect.poll(lastSuccess, { timeout: 60_000 }).not.toBeNull();
  await cluster.down();
  cpSync(store, copy, { recursive: true });
  const files = () => globSync('**', { cwd: target }).sort();
  const before = files();

  const node = new NewNode(cluster, 'n9');
  node.prepare('n1');
  writeFileSync(node.config, readFileSync(node.config, 'utf8').replace(/^directory = .*/m, `directory = "${copy}"`));
  await cluster.json('cluster', 'restore', '--config', node.config);
  await node.start();
  await node.json('gc', 'adopt');
  expect((await node.cli('health')).stdout).toMatch(/recovery-unconfirmed.*backup confirm/s);
  expect((await node.cli('schedule', 'run', 'often')).error?.hint).toContain('backup confirm');
  const schedule = ['schedule', 'create', 'new', '--all', '--cron', '@daily', '--keep', '1'];
  for (const command of [['backup', 'create', 'db'], ['backup', 'create', '--all'], schedule])
    expect((await node.cli(...command, '--to', target)).error?.hint).toContain('backup confirm');
  const own = temporaryDirectory();
  for (const source of ['db', '--all', 'db']) await node.json('backup', 'create', source, '--to', own);
  // Two runs become due.
  await setTimeout(5000);
  await cluster.kill('n9');
  expect(files()).toEqual(before);

  const since = new Date().toISOString();
  await cluster.up();
  await expect.poll(async () => ((await lastSuccess()) ?? '') > since, { timeout: 60_000 }).toBe(true);
});
