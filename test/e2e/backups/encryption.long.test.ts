/** Keys and the identity of a target, with the CLI and real nodes. */
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect } from 'vitest';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import { temporaryDirectory } from '../../backup/support.ts';
import { cli } from '../../gateway/cli/run.ts';
import { backupsAt } from '../support/backups.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';

const PASSPHRASE = 'the first passphrase of this test';

const failure = (code: string, text: string) => ({ error: { code, message: expect.stringContaining(text) } });

async function start(nodes: number) {
  const cluster = await startCluster({ nodes, isEncrypted: false });
  const directory = temporaryDirectory();
  const [target, keyFile, newKeyFile] = [join(directory, 'target'), join(directory, 'old'), join(directory, 'new')];
  writeFileSync(keyFile, PASSPHRASE);
  writeFileSync(newKeyFile, 'plum vivid anchor torch mango\r\n');
  const env = { ARCHIPELAGO_SOCKET: cluster.node('n1').adminSocket };
  const run = async (...args: string[]) => (await cli([...args, '--json'], { env })).json;
  const { fill, hash } = backupsAt(cluster.admin('n1'));
  await fill('payroll');
  const replaceWithPlain = async (id: string) => {
    rmSync(target, { recursive: true });
    await run('backup', 'init', target);
    writeFileSync(join(target, 'archipelago-backups.json'), JSON.stringify({ version: 1, id }));
  };
  return { cluster, target, keyFile, newKeyFile, run, hash, replaceWithPlain };
}

daemonTest('refuses an emptied location and a plain replacement, and accepts a rotated disk', async () => {
  const { target, keyFile, newKeyFile, run, hash, replaceWithPlain } = await start(1);
  const key = ['--key-file', keyFile];
  const create = (...args: string[]) => run('backup', 'create', '--to', target, ...args);
  const expectRefused = async (expected: object) => {
    for (const source of ['payroll', 'payroll@own', '--all']) expect(await create(source)).toMatchObject(expected);
    expect(
      await run('schedule', 'create', 's', '--all', '--cron', '@yearly', '--keep', '1', '--to', target),
    ).toMatchObject(expected);
  };
  await create('payroll');
  await run('volume', 'snapshot', 'payroll', 'payroll@own');
  renameSync(target, `${target}.unmounted`);
  await expectRefused(failure('not-found', 'was backed up there before'));
  expect(await create('payroll', ...key)).toMatchObject(failure('not-found', 'was backed up there before'));
  expect(existsSync(target)).toBe(false);

  const { id: targetId } = await run('backup', 'init', target, ...key);
  const { id } = await create('payroll', ...key);
  expect(await create('payroll', ...key)).toMatchObject({ base: id, readBytes: 0 });
  // The base of the plain target is gone.
  expect(await run('volume', 'ls', '--search', '@archipelago-backup')).toHaveLength(1);
  await run('backup', 'restore', id, 'copy', '--from', target, ...key);
  expect(await hash('copy')).toBe(await hash('payroll'));
  expect(filesBelow(target).filter((file) => readFileSync(file).includes('payroll'))).toEqual([]);
  expect(await create('payroll')).toMatchObject(failure('forbidden', 'key is missing'));
  expect(await create('payroll', '--key-file', newKeyFile)).toMatchObject(failure('forbidden', 'wrong key'));

  await replaceWithPlain(targetId);
  await expectRefused(failure('conflict', 'is not encrypted'));
  expect(filesBelow(target)).toHaveLength(1);
});

daemonTest("starts no target where another volume's is gone, or inside the store", async () => {
  const { cluster, target, run } = await start(1);
  const create = (volume: string, to = target) => run('backup', 'create', volume, '--to', to);
  await run('volume', 'create', 'fresh', '--size', '1M');
  await create('payroll');
  rmSync(target, { recursive: true });
  expect(await create('fresh')).toMatchObject(failure('not-found', "'payroll' was backed up there before"));

  const inside = join((await cluster.admin('n1').request('clusterStatus')).store.location, 'my/backups');
  const schedule = ['schedule', 'create', 's', '--all', '--cron', '@yearly', '--keep', '1', '--to', inside];
  for (const result of [await create('fresh', inside), await run(...schedule)])
    expect(result).toMatchObject(failure('conflict', 'inside the store directory'));
  await run(...schedule.with(-1, `${target}-2`));
  const update = (to: string) => run('schedule', 'update', 's', '--to', to, '--allow-plain');
  expect(await update(inside)).toMatchObject(failure('conflict', 'inside the store directory'));
  expect(await update(target)).toMatchObject(failure('not-found', "'payroll' was backed up there before"));
  expect([target, inside].filter(existsSync)).toEqual([]);
  for (const location of [target, inside]) {
    await run('backup', 'init', location);
    expect(await create('fresh', location)).toMatchObject({ volume: 'fresh' });
  }
});

daemonTest('sends no plaintext to a location of whose encryption the cluster has any record', async () => {
  const { target, keyFile, run, replaceWithPlain } = await start(1);
  const key = ['--key-file', keyFile];
  const settings = ['--label', 'no=volumes', '--cron', '@yearly', '--keep', '1', '--to', `${target}/`];
  const create = () => run('backup', 'create', 'fresh', '--to', target);
  const expectRefused = async (record: string) => {
    await replaceWithPlain('0'.repeat(16));
    expect(await create()).toMatchObject(failure('conflict', record));
    expect(await run('schedule', 'create', 'plain', ...settings)).toMatchObject(failure('conflict', 'not encrypted'));
    expect(filesBelow(target)).toHaveLength(1);
    rmSync(target, { recursive: true });
    expect(await create()).toMatchObject(failure('not-found', record));
    expect(existsSync(target)).toBe(false);
    await run('backup', 'init', target, ...key);
  };
  const removeSnapshots = async (search: string) => {
    for (const { name } of await run('volume', 'ls', '--search', search)) await run('volume', 'rm', name);
  };
  await run('volume', 'create', 'fresh', '--size', '1M');
  await run('backup', 'create', 'payroll', '--to', target, ...key);
  await expectRefused("'payroll' was backed up there encrypted");

  await run('volume', 'snapshot', 'payroll', 'payroll@own');
  await run('backup', 'create', '--all', '--to', target, ...key);
  await removeSnapshots('@archipelago-backup');
  await expectRefused("'payroll' was backed up there encrypted");

  await removeSnapshots('@own');
  await run('schedule', 'create', 'nightly', ...settings, ...key);
  await expectRefused("the schedule 'nightly'");

  await replaceWithPlain('0'.repeat(16));
  await run('schedule', 'update', 'nightly', '--to', target, '--allow-plain');
  expect(await create()).toMatchObject({ volume: 'fresh' });
});

daemonTest('gives the nodes the key of a schedule, which survives a key change and appears nowhere else', async () => {
  const { cluster, target, keyFile, newKeyFile, run, replaceWithPlain } = await start(3);
  const keysOf = (node: string) => join(cluster.directory, node, 'backup-keys');
  const settings = ['--all', '--cron', '@yearly', '--keep', '1', '--to', target, '--key-file', keyFile];
  expect(await run('schedule', 'create', 'nightly', ...settings)).toMatchObject({ uncheckedNodes: [] });
  const copies = cluster.names.flatMap((node) => filesBelow(keysOf(node)));
  expect(copies.map((file) => statSync(file).mode & 0o777)).toEqual([0o600, 0o600, 0o600]);
  const master = readFileSync(copies[0]!, 'utf8').slice(-64);

  const { id } = await cluster.admin('n2').request('changeBackupKey', { body: { target, keyFile, newKeyFile } });
  for (const node of ['n1', 'n2']) rmSync(keysOf(node), { recursive: true });
  await cluster.json('schedule', 'run', 'nightly');
  const list = () => cluster.admin('n1').request('listBackups', { query: { target } });
  expect((await list()).backups.map(({ volume }) => volume)).toContain('payroll');
  expect(await run('backup', 'verify', '--from', target, '--key-file', newKeyFile)).toMatchObject({ ok: true });

  for (const node of cluster.names) rmSync(keysOf(node), { recursive: true, force: true });
  await expect(list()).rejects.toThrow('key is missing');
  expect(await run('schedule', 'update', 'nightly', '--key-file', keyFile)).toMatchObject(failure('io-error', 'wrong'));
  await run('schedule', 'update', 'nightly', '--key-file', newKeyFile);
  expect(readdirSync(keysOf('n3'))).toEqual([`${id}.master`]);

  await replaceWithPlain(id);
  await expect(list()).rejects.toThrow('is not encrypted');
  expect((await cluster.cli(['schedule', 'run', 'nightly'])).stdout).toContain('is not encrypted');
  expect(filesBelow(target)).toHaveLength(1);

  const admin = cluster.admin('n1');
  const views = await Promise.all(
    ['audit', 'jobs', 'diagnostics', 'schedules'].map((name) => admin.call('GET', `/v1/${name}`)),
  );
  const outputs = [
    JSON.stringify([views, await run('events')]),
    gunzipSync(Buffer.from((await admin.request('backup')).content, 'base64')),
  ];
  await cluster.killAll();
  for (const node of cluster.names)
    for (const file of filesBelow(join(cluster.directory, node)))
      if (!copies.includes(file)) outputs.push(readFileSync(file));
  for (const secret of [PASSPHRASE, btoa(PASSPHRASE), master])
    expect(outputs.some((output) => output.includes(secret))).toBe(false);
});
