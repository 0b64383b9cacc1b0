/** The data process of the leader is frozen while it owns a volume. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';

daemonTest('no command waits for a hung data process, and none takes effect twice', async () => {
  const cluster = await startCluster();
  await cluster.json('cluster', 'transfer-leader', 'n1');
  await cluster.createVolume('disk', '1M', 'n1');
  await cluster.createVolume('unused', '1M');
  await cluster.json('volume', 'snapshot', 'unused', 'base');
  const pid = cluster.dataPid('n1')!;
  process.kill(pid, 'SIGSTOP');
  try {
    const exporting = () =>
      cluster.cli(['volume', 'export', 'base', join(temporaryDirectory(), 'base.raw')], { via: 'n1' });
    const [early] = await Promise.all([exporting(), cluster.jsonVia('n2', 'volume', 'snapshot', 'disk', 'one')]);
    for (const { error } of [early, await exporting()]) expect(error?.message).toContain('is hung');
    await eventually('n1 has given up the leadership', async () => /^n[23]$/.test(`${await cluster.leader('n2')}`));
    await eventually('n1 refuses a lock', async () => {
      const { error } = await cluster.cli(['volume', 'lock', 'unused'], { via: 'n1' });
      return error?.code === 'unavailable' && error.message.includes('the data process of node n1 is hung');
    });
    await cluster.jsonVia('n1', 'volume', 'snapshot', 'unused', 'two');
    await cluster.jsonVia('n1', 'volume', 'diff', 'one', 'disk');
    await cluster.json('gc', 'run');
    await cluster.json('volume', 'rm', 'one');
  } finally {
    process.kill(pid, 'SIGCONT');
  }
  await cluster.ready();
  await cluster.migrate('disk', 'n1');
  await cluster.jsonVia('n1', 'volume', 'snapshot', 'disk', 'three');
  const names = (await cluster.json<{ name: string }[]>('volume', 'ls')).map(({ name }) => name);
  expect(names.filter((name) => name !== 'first').sort()).toEqual(['base', 'disk', 'three', 'two', 'unused']);
});
