/** Backups when a node dies, a cluster is recovered or lost, and the target is full. */
import { randomBytes } from 'node:crypto';
import { chownSync, globSync, readFileSync, renameSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createBackup } from '../../src/backup/create.ts';
import { DirectoryTarget } from '../../src/backup/directory-target.ts';
import { removeBackups } from '../../src/backup/remove.ts';
import { restoreBackup } from '../../src/backup/restore.ts';
import { backUp, contextOf, imageOf, restoresAs, temporaryDirectory } from '../backup/support.ts';
import { fillUp, mountSmall } from '../support/small-disk.ts';
import { requireTools } from '../support/tools.ts';
import { waitFor } from '../support/wait.ts';
import { ROOT } from '../tiers.ts';
import { backupsAt, MIB } from './support/backups.ts';
import { startCluster } from './support/cluster.ts';
import { daemonTest } from './support/daemon-test.ts';
import { NewNode } from './support/new-node.ts';
import { run } from './support/processes.ts';

daemonTest('removes the snapshot of a backup whose node is dead, but not that of a running one', async () => {
  const cluster = await startCluster({ nodes: 3 });
  const here = backupsAt(cluster.admin('n1'));
  const [doomed, slow] = [backupsAt(cluster.admin('n3'), here.path).stalling(), here.stalling()];
  await here.fill('disk');
  const expected = await here.hash('disk');
  await here.api('snapshotVolume', { name: 'disk', body: { name: 'early' } });
  const running = createBackup({ volume: 'disk' }, slow.context);
  const failed = createBackup({ volume: 'disk' }, doomed.context).catch((error: unknown) => error);
  await Promise.all([doomed.reached, slow.reached]);
  await here.api('revertVolume', { name: 'disk', body: { snapshot: 'early' } });
  for (const name of ['early', 'disk']) await here.api('removeVolume', { name });
  await cluster.kill('n3');
  doomed.resume();
  expect(await failed).toMatchObject({ code: 'unavailable' });
  await waitFor(async () => expect(await here.snapshots('disk')).toHaveLength(1));
  slow.resume();
  await restoreBackup({ id: (await running).id, name: 'copy' }, here.context);
  expect(await here.hash('copy')).toBe(expected);
  await waitFor(async () => expect(await here.snapshots('disk')).toEqual([]));
});

daemonTest('continues after a recovery, and shares the target with a new cluster that has the same ids', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const before = backupsAt(cluster.admin('n1'));
  await before.fill('disk');
  const first = await before.roundTrip('disk');
  const expected = await before.hash('disk');
  await waitFor(async () => expect(await before.api('clusterStatus')).toMatchObject({ store: { copyBehindMs: 0 } }));
  // The registry backup in the store may lack this second base.
  await before.write('disk', 0, MIB);
  await createBackup({ volume: 'disk' }, before.context);
  await cluster.kill('n1');
  const node = new NewNode(cluster, 'n9');
  node.prepare('n1');
  renameSync(join(cluster.directory, 'n1'), join(cluster.directory, 'lost'));
  await cluster.json('cluster', 'restore', '--config', node.config);
  await node.start();
  await node.json('gc', 'adopt');
  const after = backupsAt(node.admin, before.path);
  await after.write('disk', 5 * MIB, MIB);
  expect((await after.roundTrip('disk')).transferredBytes).toBeLessThan(1.1 * MIB);
  expect(await after.roundTrip('disk')).toMatchObject({ readBytes: 0 });

  const other = backupsAt((await startCluster({ nodes: 1 })).admin('n1'), before.path);
  await other.fill('disk');
  expect(await other.roundTrip('disk')).toMatchObject({ volumeId: first.volumeId, base: null });
  await restoreBackup({ id: first.id, name: 'copy' }, other.context);
  expect(await other.hash('copy')).toBe(expected);
});

requireTools(['root', 'mkfs.ext4'])('a directory target', () => {
  it.each(['tmpfs', 'ext4'] as const)('can be pruned on a full %s', async (kind) => {
    const root = mountSmall(kind, 8 * MIB, onTestFinished);
    const target = new DirectoryTarget(root);
    const image = randomBytes(MIB);
    const id = await backUp(target, image);
    await expect(backUp(target, randomBytes(9 * MIB))).rejects.toMatchObject({ code: 'no-space' });
    fillUp(join(root, 'filler'));
    expect((await removeBackups([], contextOf(target))).freedBytes).toBeGreaterThan(2 * MIB);
    expect(await restoresAs(target, id, image)).toBe(true);
    await backUp(target, randomBytes(MIB));
  });

  it('stays usable for its owner after a backup by root', async () => {
    const root = temporaryDirectory();
    chownSync(root, 1234, 1234);
    await backUp(new DirectoryTarget(root), imageOf(1));
    expect(new Set(globSync(`${root}/**`).map((path) => statSync(path).uid))).toEqual(new Set([1234]));
  });
});

requireTools(['zstd'])('the format reference', () => {
  it('has a script that restores a backup', async () => {
    const directory = temporaryDirectory();
    const image = Buffer.concat([imageOf(1, 0, 2, 1), Buffer.alloc(512, 3)]);
    const id = await backUp(new DirectoryTarget(directory), image);
    const [, script] = /```sh\n(.*?)```/s.exec(readFileSync(join(ROOT, 'docs/reference/backup-format.md'), 'utf8'))!;
    await run('sh', ['-ec', script!.replace('5f3a9c2e81d04b67', id)], { directory });
    expect(readFileSync(join(directory, 'disk.raw')).equals(image)).toBe(true);
  });
});
