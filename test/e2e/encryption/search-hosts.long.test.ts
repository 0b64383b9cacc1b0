/** A search of the nodes' directories and of the targets, after a run of all features. A plain cluster is the control. */
import { randomBytes } from 'node:crypto';
import { cpSync, globSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { Level } from 'level';
import { expect, it } from 'vitest';
import { readPage } from '../../../chaos/fixtures/manual.ts';
import { withTarget } from '../../../src/backup/target/target.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { type Planted, plantEverything, searchAroundCheckpoints } from '../support/planted.ts';
import { whenSealed } from '../support/sealing.ts';

/** The files in which the security guide says that names stay readable. */
const WITH_NAMES = /^n\d\/(node\.log|raft\/log\/.*)$/;
const NAMES = /name$|^(account|TLS client|label key|label value)$|^name of/;

/** Runs a schedule of the whole site, follows it with a standby, and writes a registry backup beside the target. */
async function plantBackups(cluster: Cluster, planted: Planted, standby: Cluster, directory: string): Promise<void> {
  const [target, keyFile] = [join(directory, 'target'), join(temporaryDirectory(), 'key')];
  writeFileSync(keyFile, planted.text('target key', randomBytes(24).toString('hex')));
  const place = [target, '--key-file', keyFile];
  await cluster.json('schedule', 'create', 'site', '--all', '--cron', '@yearly', '--keep', '1', '--to', ...place);
  await cluster.json('schedule', 'run', 'site');
  await standby.json('standby', 'follow', '--schedule', 'site', '--from', ...place);
  await standby.json('standby', 'sync');
  await standby.json('standby', 'promote', '--yes');
  await standby.json('backup', 'restore', '--all', '--from', ...place);
  await cluster.json('cluster', 'backup', join(directory, 'cluster.gz'));
  const options = { keyFile, clock: systemClock, signal: new AbortController().signal };
  const master = await withTarget(target, options, async ({ identity }) => identity.master!.export().toString());
  planted.text('master key of the target', master.slice(-64));
}

/** LevelDB compresses its files, so this also searches the records as LevelDB returns them. */
async function searchHosts(cluster: Cluster, planted: Planted): Promise<Record<string, string[]>> {
  const copy = temporaryDirectory();
  for (const path of globSync('n*/raft/log', { cwd: cluster.directory })) {
    const scratch = temporaryDirectory();
    cpSync(join(cluster.directory, path), scratch, { recursive: true });
    const database = new Level<Buffer, Buffer>(scratch, { keyEncoding: 'buffer', valueEncoding: 'buffer' });
    cpSync(join(scratch, 'CURRENT'), join(copy, path, 'records'));
    writeFileSync(join(copy, path, 'records'), Buffer.concat((await database.iterator().all()).flat()));
    await database.close();
  }
  const found = planted.search(cluster.directory);
  for (const [label, paths] of Object.entries(planted.search(copy))) found[label] = [...(found[label] ?? []), ...paths];
  return found;
}

async function plantAndSearch(isEncrypted: boolean) {
  const cluster = await startCluster({ nodes: 1, store: 'file', isEncrypted });
  const standby = await startCluster({ nodes: 1, store: 'file', isEncrypted });
  const { planted, user } = await plantEverything(cluster);
  planted.text('account key', user.key);
  planted.text('S3 secret key', user.s3!.secretKey);
  const outside = temporaryDirectory();
  await plantBackups(cluster, planted, standby, outside);
  if (isEncrypted) for (const each of [cluster, standby]) await whenSealed(each);
  if (isEncrypted) planted.text('key of the store', readFileSync(cluster.keyFile, 'utf8').trim());
  const { before, after } = await searchAroundCheckpoints(cluster, () => searchHosts(cluster, planted));
  await standby.down();
  return { hosts: [before, after, await searchHosts(standby, planted)], outside: planted.search(outside) };
}

requireTools(['qemu-img', 'qemu-io', 'python3-cryptography'])('a search of the hosts and the targets', () => {
  it('finds the secrets of a plain cluster', async () => {
    const { hosts, outside } = await plantAndSearch(false);
    for (const found of hosts) {
      for (const label of ['session secret', 'key hash']) expect(found[label], label).toContain('n1/raft/log/records');
      expect(found['master key of the target']).toContainEqual(expect.stringMatching(/^n1\/backup-keys/));
    }
    expect(outside['S3 secret']).toEqual(['cluster.gz']);
  }, 300_000);

  it('finds only names of an encrypted cluster, in the files that the security guide lists', async () => {
    const { hosts, outside } = await plantAndSearch(true);
    expect(outside).toEqual({});
    for (const found of hosts) {
      const hits = Object.entries(found).flatMap(([label, paths]) => paths.map((path) => ({ label, path })));
      expect(hits.filter(({ label, path }) => !NAMES.test(label) || !WITH_NAMES.test(path))).toEqual([]);
      const inRaft = hits.filter(({ path }) => basename(path) !== 'node.log').map(({ label }) => label);
      expect([...new Set(inRaft)].sort()).toEqual(['account', 'user name']);
    }
    for (const file of ['`node.log`', '`raft/log`']) expect(readPage('docs/guides/security.md')).toContain(file);
  }, 300_000);
});
