/** The data that each release has written still opens. `test/releases` has it, so these tests need no git history. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { FLOOR_LEVEL, LATEST_LEVEL } from '../../../src/registry/levels.ts';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, newCluster, startCluster } from '../support/cluster.ts';
import { run } from '../support/processes.ts';
import { expectFeatures } from '../support/sample-features.ts';
import {
  CREDENTIALS,
  checksums,
  expectData,
  expectNoRefusedCommand,
  hashAt,
  hashObject,
  hashVolume,
  having,
  RELEASES,
  SAMPLES,
  unpack,
  unpackCluster,
} from '../support/samples.ts';
import { eventually } from '../support/wait.ts';

async function openAtFloor(sample: string, state: string): Promise<Cluster> {
  const cluster = await unpackCluster(sample, state);
  await cluster.up('--keep-level');
  expect(await cluster.status()).toMatchObject({ level: FLOOR_LEVEL });
  await expectData(cluster, sample);
  await expectFeatures(cluster, sample);
  expectNoRefusedCommand(cluster);
  return cluster;
}

async function expectCluster(sample: string, state: string): Promise<void> {
  const cluster = await openAtFloor(sample, state);
  expect(await cluster.json('cluster', 'upgrade', '--finish')).toMatchObject({ level: LATEST_LEVEL });
  await cluster.killAll();
  await cluster.up();
  await expectData(cluster, sample);
  for (const [checksum, id] of checksums(sample, 'backups')) {
    await cluster.json('backup', 'restore', id!, `restored-${id}`, '--from', join(cluster.directory, 'backups'));
    expect(await hashVolume(cluster, `restored-${id}`), `backup ${id}`).toBe(checksum);
  }
}

requireTools(['tar'])('the data of a release', () => {
  it('opens at the floor after a kill of 0.3.0', () => openAtFloor('0.3.0', 'killed'));
  it('opens at the floor and at the latest level after a kill of 0.7.0', () => expectCluster('0.7.0', 'killed'));

  longOnly(describe)('in every state', () => {
    it.each(SAMPLES.flatMap((sample) => ['stopped', 'killed'].map((state) => [sample, state] as const)))(
      'opens from %s, %s, at the floor and at the latest level',
      expectCluster,
    );

    it.each(['0.5.0', '0.6.0', '0.7.0'])('restores from the encrypted site backup of %s', async (sample) => {
      const lost = temporaryDirectory();
      await unpack(sample, 'stopped.tgz', lost, '--strip-components=1', 'data/site', 'data/site.key');
      const cluster = await startCluster({ nodes: 1 });
      await cluster.json('volume', 'rm', 'first', '--permanent');
      await cluster.json('backup', 'restore', '--all', '--from', `${lost}/site`, '--key-file', `${lost}/site.key`);
      await expectData(cluster, sample);
    });

    it.each(having('registry.backup'))('recovers from the store and the registry backup of %s', async (sample) => {
      const cluster = await newCluster(async (directory) => {
        await unpack(sample, 'stopped.tgz', directory, '--strip-components=1');
      });
      // The new node has the addresses of n1, and a name that the cluster has never used.
      const { config, directory } = nodePaths(cluster.directory, 'n4');
      const [settings] = readFileSync(nodePaths(cluster.directory, 'n1').config, 'utf8').split('[[bootstrap');
      mkdirSync(directory);
      writeFileSync(config, settings!.replace('"n1"', '"n4"'));
      await cluster.json('cluster', 'restore', join(RELEASES, sample, 'registry.backup'), '--config', config);
      await cluster.start('n4');
      const uri = (name: string) => `nbd+unix:///${name}?socket=${directory}/nbd.sock`;
      // The node may not be listening yet.
      const tryHash = (name: string) => hashAt(uri(name)).catch(() => null);
      for (const [checksum, name] of checksums(sample, 'volumes'))
        expect(await eventually(`${name} is served`, () => tryHash(name!)), name).toBe(checksum);
    });

    /** The registry or node.toml of these samples has absolute paths. */
    async function startInPlace(sample: string, name: 'standby' | 'encrypted', folder: string) {
      const home = `/tmp/archipelago-${name}-sample`;
      expect(existsSync(home), home).toBe(false);
      const cluster = await newCluster(async (directory, atEnd) => {
        atEnd(() => rmSync(home, { recursive: true, force: true }));
        await unpack(sample, `${name}.tgz`, '/tmp');
        await run('cp', ['--archive', `${home}/${folder}/.`, directory]);
      });
      cluster.isEncrypted = false;
      await cluster.up();
      return { cluster, read: (file: string) => readFileSync(join(home, file)) };
    }

    it.each(having('standby.tgz'))('lets the standby of %s apply a backup, and promotes it', async (sample) => {
      const { cluster, read } = await startInPlace(sample, 'standby', 'standby');
      await cluster.json('standby', 'sync');
      await cluster.json('standby', 'promote', '--yes');
      expect(`${await hashVolume(cluster, 'db')}  -\n`).toBe(String(read('db.sha256')));
    });

    it.each(having('encrypted.tgz'))('opens the encrypted store of %s after a kill', async (sample) => {
      const { cluster, read } = await startInPlace(sample, 'encrypted', 'data');
      for (const name of ['vm', 'vm@one'])
        expect(`${await hashVolume(cluster, name)}  -\n`).toBe(String(read(`${name}.sha256`)));
      const credentials = { ...CREDENTIALS, 'x-auth-key': String(read('account.key')).trim() };
      for (const name of ['image', 'tiny']) {
        const expected = createHash('sha256').update(read(name)).digest('hex');
        expect(await hashObject(cluster, `files/${name}`, credentials)).toBe(expected);
      }
    });
  });
});
