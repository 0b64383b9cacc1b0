/** The data that each release has written still opens. `test/releases` has it, so these tests need no git history. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { gatewayOrigins } from '../../../chaos/process/file-service.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { LATEST_LEVEL } from '../../../src/registry/levels.ts';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, newCluster, startCluster } from '../support/cluster.ts';
import { run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const RELEASES = join(import.meta.dirname, '../../releases');
const SAMPLES = readdirSync(RELEASES).filter((name) => existsSync(join(RELEASES, name, 'volumes.sha256')));
const CREDENTIALS = { 'x-auth-user': 'demo:test', 'x-auth-key': 'release-test-key-0123456789' };
const READ_BYTES = 4 << 20;

const having = (file: string) => SAMPLES.filter((sample) => existsSync(join(RELEASES, sample, file)));
const unpack = (sample: string, archive: string, directory: string, ...options: string[]) =>
  run('tar', ['-xzf', join(RELEASES, sample, archive), '-C', directory, ...options]);

/** Returns the lines of a list, each as a checksum and the words that name its subject. */
function checksums(sample: string, list: string): [checksum: string, ...words: string[]][] {
  const file = join(RELEASES, sample, `${list}.sha256`);
  const lines = existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n') : [];
  return lines.map((line) => line.split(' ') as [string]);
}

const hashVolume = (cluster: Cluster, name: string) => hashAt(cluster.uri(name, 'n1'));

async function hashAt(uri: string): Promise<string> {
  const client = await NbdClient.connect(uri);
  const hash = createHash('sha256');
  for (let offset = 0; offset < client.sizeBytes; offset += READ_BYTES)
    hash.update(await client.read(offset, Math.min(READ_BYTES, client.sizeBytes - offset)));
  await client.close();
  return hash.digest('hex');
}

async function hashObject(cluster: Cluster, path: string, credentials = CREDENTIALS): Promise<string> {
  const origin = gatewayOrigins(cluster)[0];
  const response = await eventually(`the gateway serves ${path}`, async () => {
    // The gateway may not be listening yet.
    const session = await fetch(`${origin}/auth/v1.0`, { headers: credentials }).catch(() => null);
    const headers = { 'x-auth-token': session?.headers.get('x-auth-token') ?? '' };
    const object = session?.ok ? await fetch(`${origin}/v1/AUTH_demo/${path}`, { headers }) : null;
    return object?.ok ? object : null;
  });
  return createHash('sha256')
    .update(await response.bytes())
    .digest('hex');
}

async function expectData(cluster: Cluster, sample: string): Promise<void> {
  for (const [checksum, name] of checksums(sample, 'volumes'))
    expect(await hashVolume(cluster, name!), name).toBe(checksum);
  for (const [checksum, bucket, ...name] of checksums(sample, 'objects'))
    expect(await hashObject(cluster, `${bucket}/${name.join(' ')}`), String(name)).toBe(checksum);
}

async function expectCluster(sample: string, state: string): Promise<void> {
  const cluster = await newCluster(async (directory) => {
    await unpack(sample, `${state}.tgz`, directory, '--strip-components=1');
  });
  cluster.isEncrypted = false;
  await cluster.up('--keep-level');
  await expectData(cluster, sample);
  expect(await cluster.json('cluster', 'upgrade', '--finish')).toEqual({ level: LATEST_LEVEL });
  await cluster.killAll();
  await cluster.up();
  await expectData(cluster, sample);
  for (const [checksum, id] of checksums(sample, 'backups')) {
    await cluster.json('backup', 'restore', id!, `restored-${id}`, '--from', join(cluster.directory, 'backups'));
    expect(await hashVolume(cluster, `restored-${id}`), `backup ${id}`).toBe(checksum);
  }
}

requireTools(['tar'])('the data of a release', () => {
  it('opens after a kill of the previous one', () => expectCluster('0.7.0', 'killed'));

  longOnly(describe)('in every state', () => {
    it.each(SAMPLES.flatMap((sample) => ['stopped', 'killed'].map((state) => [sample, state] as const)))(
      'opens from %s, %s, before and after the level is raised',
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
