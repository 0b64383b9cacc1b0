/** More NBD clients, and more unsynced block objects, than the daemon's file descriptor limit allows. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { prepareCluster } from '../../../chaos/process/cluster.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd, LAUNCHER, run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const BLOCK_BYTES = 65_536;
const BLOCKS = 300;

const readLog = (directory: string, node: string) => readFileSync(join(directory, node, 'node.log'), 'utf8');

daemonTest('clients beyond the file descriptor limit are refused, and attached clients keep working', async () => {
  const cluster = await prepareCluster(atTestEnd);
  const up = [process.execPath, LAUNCHER, 'up', '--data', cluster.directory, '--nodes', '1', '--detach', '--json'];
  await run('bash', ['-c', 'ulimit -n 256 && exec "$@"', 'bash', ...up]);
  await cluster.json('volume', 'create', 'disk', '--size', '64M', '--block-size', '64K');
  const uri = cluster.uri('disk', 'n1');
  const first = await NbdClient.connect(uri);
  const others: NbdClient[] = [];
  let refusals = 0;
  while (refusals < 3 && others.length < 256) {
    await NbdClient.connect(uri).then(
      (client) => others.push(client),
      () => refusals++,
    );
  }
  expect(refusals).toBe(3);
  // Each write creates a block object, so the store opens as many files as it is allowed to.
  for (let block = 0; block < BLOCKS; block++)
    await first.write(block * BLOCK_BYTES, Buffer.alloc(BLOCK_BYTES, 1 + (block % 255)));
  await first.flush();
  expect(readLog(cluster.directory, 'n1')).toContain('too many are connected');
  expect((await cluster.info('disk')).clients).toBe(1 + others.length);
  for (const client of others) await client.close();
  await eventually('the other clients have disconnected', async () => (await cluster.info('disk')).clients === 1);
  await (await NbdClient.connect(uri)).close();
  await first.close();
});

daemonTest('unflushed writes to more blocks than descriptors survive migrations and a crash', async () => {
  const cluster = await prepareCluster(atTestEnd);
  const up = [process.execPath, LAUNCHER, 'up', '--data', cluster.directory, '--nodes', '3', '--detach', '--json'];
  await run('bash', ['-c', 'ulimit -n 256 && exec "$@"', 'bash', ...up]);
  await cluster.json('volume', 'create', 'disk', '--size', '64M', '--block-size', '64K');
  const page = (block: number, round: number) => Buffer.alloc(4096, `${block}.${round} `);
  const scatter = async (client: NbdClient, round: number) => {
    for (let block = 0; block < BLOCKS; block++) await client.write(block * BLOCK_BYTES, page(block, round));
  };
  const writer = await NbdClient.connect(cluster.uri('disk', 'n1'));
  let round = 0;
  await scatter(writer, round);
  for (const node of ['n2', 'n1']) {
    let isMigrating = true;
    const migration = cluster.migrate('disk', node).finally(() => (isMigrating = false));
    while (isMigrating) await scatter(writer, ++round);
    await migration;
  }
  await scatter(writer, ++round);
  await cluster.killData('n1');
  await writer.close();
  const reader = await NbdClient.connect(cluster.uri('disk', 'n2'));
  await reader.flush();
  for (let block = 0; block < BLOCKS; block++)
    expect(page(block, round).equals(await reader.read(block * BLOCK_BYTES, 4096)), `block ${block}`).toBe(true);
  await reader.close();
  for (const node of ['n1', 'n2', 'n3']) expect(readLog(cluster.directory, node)).not.toContain('EMFILE');
});
