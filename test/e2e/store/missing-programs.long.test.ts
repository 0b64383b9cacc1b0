/** A node whose search path lacks a program that its store needs after a crash. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { expectBytes, pattern } from '../../contract/store-support.ts';
import { pathWith } from '../../support/search-path.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { configOf, PATIENCE } from '../support/health/fault.ts';
import { runToEnd } from '../support/processes.ts';

daemonTest('a node refuses to start without `setsid`, and loses no write if that vanishes later', async () => {
  const cluster = await startCluster({ store: 'file', nodes: 1 });
  await cluster.terminate('n1');
  const path = pathWith(join(cluster.directory, '../bin'), ['sh', 'sync']);
  const prefix = ['env', `PATH=${path}`];
  const start = [process.execPath, cluster.launcher, 'node', 'start', '--config', configOf(cluster, 'n1')];
  expect(await runToEnd('env', [`PATH=${path}`, ...start])).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('the program `setsid` is not on the PATH'),
  });

  pathWith(path, ['setsid']);
  cluster.surroundings.set('n1', prefix);
  await cluster.start('n1');
  await cluster.ready();
  const attach = () => NbdClient.connect(cluster.uri('first', 'n1'));
  const content = pattern(1, 1 << 16);
  await (await attach()).write(0, content);
  rmSync(join(path, 'setsid'));
  await cluster.killData('n1');
  const guest = await vi.waitFor(async () => {
    const client = await attach();
    expectBytes(await client.read(0, content.length), content);
    return client;
  }, PATIENCE);
  const flush = guest.flush();
  const findings = async () => (await cluster.admin('n1').request('health')).findings;
  const failing = expect.objectContaining({ code: 'store-failing', message: expect.stringContaining('`setsid`') });
  await vi.waitFor(async () => expect(await findings()).toContainEqual(failing), PATIENCE);

  pathWith(path, ['setsid']);
  await flush;
  expectBytes(await guest.read(0, content.length), content);
  await guest.close();
  expect(readFileSync(join(cluster.directory, 'n1/node.log'), 'utf8')).not.toContain('a volume store failed');
});
