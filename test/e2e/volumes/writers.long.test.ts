/** `volume writers`, the reports of a refusal, and the upgrade to level 8 under a shared disk. */
import { expect } from 'vitest';
import type { VolumeInfoView } from '../../../src/api/admin.ts';
import type { RestoredVolume } from '../../../src/api/backups/restore-views.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { pipeline, temporaryDirectory } from '../support/clients.ts';
import { newCluster, upArguments } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const PAGE = new Uint8Array(4096).fill(1);

daemonTest('an upgrade keeps shared disks writable, and later refusals are reported', async () => {
  const cluster = await newCluster();
  await cluster.up('--keep-level', ...(await upArguments({ nodes: 3 })));
  const admin = cluster.admin('n1');
  const textOf = async (...args: string[]) => {
    const { stdout, stderr } = await pipeline(cluster, 'archipelago "$@"', ...args);
    return stdout + stderr;
  };
  // This process is a separate client at each node.
  const attach = async (name: string) => {
    const clients = await Promise.all(['n1', 'n2'].map((node) => NbdClient.connect(cluster.uri(name, node))));
    // The test may have closed a client already.
    for (const client of clients) atTestEnd(() => client.close().catch(() => undefined));
    return clients as [NbdClient, NbdClient];
  };
  for (const name of ['shared', 'idle', 'plain']) await cluster.createVolume(name, '128M');
  const sharing = await attach('shared');
  const writeShared = () => Promise.all(sharing.map((client) => client.write(0, PAGE)));
  await writeShared();
  expect(await textOf('volume', 'writers', 'idle', 'many')).toContain('--finish --many-writers');
  expect(await textOf('cluster', 'upgrade')).toMatch(/\[one-writer\].*\n +Found: shared\n/);

  let finished: string | undefined;
  const finishing = textOf('cluster', 'upgrade', '--finish', '--many-writers', 'idle').then((text) => {
    finished = text;
  });
  while (finished === undefined) await writeShared();
  await finishing;
  expect(finished).toContain("now allow many writers: 'idle', 'shared'.");
  await writeShared();
  expect(await textOf('volume', 'info', 'shared')).toMatch(/^writers: +many$/m);
  expect(await cluster.json('volume', 'writers', 'plain')).toMatchObject({ writers: 'one', enforced: true });

  const [writer, second] = await attach('plain');
  await second.read(1 << 20, 4096);
  await writer.write(0, PAGE);
  for (const offset of [0, 4096]) await expect(second.write(offset, PAGE)).rejects.toThrow();
  const common = { pid: process.pid, isDevice: false, readOnly: false };
  expect((await cluster.json<VolumeInfoView>('volume', 'info', 'plain')).attached).toMatchObject([
    { node: 'n1', standing: 'writer', ...common },
    { node: 'n2', standing: 'refused', ...common },
  ]);
  expect(await textOf('volume', 'info', 'plain')).toMatch(/^writer: +n1\/\d+ \(process \d+\)\nrefused: +n2\//m);
  const isWarned = async () => (await textOf('health')).includes('[writer-refused]');
  await eventually('health warns', isWarned);
  const { events } = await admin.request('listEvents', {});
  expect(events.filter(({ type }) => type === 'volume.writerRefused')).toMatchObject([
    { volumes: [{ name: 'plain' }], nodes: ['n2'], pid: process.pid },
  ]);
  expect(await textOf('volume', 'writers', 'plain', 'many')).toContain('1 refused client must be restarted');
  await second.close();
  await eventually('the warning clears', async () => !(await isWarned()));
  expect(await textOf('volume', 'writers', 'shared', 'one')).toContain('2 clients are attached for writing');

  const target = temporaryDirectory();
  await cluster.json('volume', 'create', 'ocfs2', '--size', '4M', '--writers', 'many');
  await cluster.json('backup', 'create', 'ocfs2', '--to', target);
  const restore = (...args: string[]) =>
    cluster.json<RestoredVolume>('backup', 'restore', 'latest:ocfs2', ...args, '--from', target);
  expect(await restore('whole', '--with-settings')).toMatchObject({ manyWriters: true, omitted: [] });
  const { manyWriters, omitted } = await restore('bare');
  expect([manyWriters, omitted]).toEqual([undefined, ['writers']]);
});
