/** Opens the data of the releases in `test/releases`, and compares it with its checksums. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { gatewayOrigins } from '../../../chaos/process/file-service.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { lockDirectory } from '../../../src/daemon/lock.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { type Cluster, newCluster } from './cluster.ts';
import { atTestEnd, run } from './processes.ts';
import { eventually } from './wait.ts';

export const RELEASES = join(import.meta.dirname, '../../releases');
export const SAMPLES = readdirSync(RELEASES).filter((name) => existsSync(join(RELEASES, name, 'volumes.sha256')));
export const CREDENTIALS = { 'x-auth-user': 'demo:test', 'x-auth-key': 'release-test-key-0123456789' };
const OTHER_TEST_MS = 300_000;
const READ_BYTES = 4 << 20;

export const having = (file: string) => SAMPLES.filter((sample) => existsSync(join(RELEASES, sample, file)));
export const unpack = (sample: string, archive: string, directory: string, ...options: string[]) =>
  run('tar', ['-xzf', join(RELEASES, sample, archive), '-C', directory, ...options]);

/** Returns the lines of a list, each as a checksum and the words that name its subject. */
export function checksums(sample: string, list: string): [checksum: string, ...words: string[]][] {
  const file = join(RELEASES, sample, `${list}.sha256`);
  const lines = existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n') : [];
  return lines.map((line) => line.split(' ') as [string]);
}

export const hashVolume = (cluster: Cluster, name: string) => hashAt(cluster.uri(name, 'n1'));

export async function hashAt(uri: string): Promise<string> {
  const client = await NbdClient.connect(uri);
  const hash = createHash('sha256');
  for (let offset = 0; offset < client.sizeBytes; offset += READ_BYTES)
    hash.update(await client.read(offset, Math.min(READ_BYTES, client.sizeBytes - offset)));
  await client.close();
  return hash.digest('hex');
}

export async function hashObject(cluster: Cluster, path: string, credentials = CREDENTIALS): Promise<string> {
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

export async function expectVolumes(cluster: Cluster, sample: string): Promise<void> {
  for (const [checksum, name] of checksums(sample, 'volumes'))
    expect(await hashVolume(cluster, name!), name).toBe(checksum);
}

export async function expectData(cluster: Cluster, sample: string): Promise<void> {
  await expectVolumes(cluster, sample);
  for (const [checksum, bucket, ...name] of checksums(sample, 'objects'))
    expect(await hashObject(cluster, `${bucket}/${name.join(' ')}`), String(name)).toBe(checksum);
}

const nodesOf = (directory: string) =>
  readdirSync(directory).filter((name) => existsSync(join(directory, name, 'node.toml')));

/** Returns the stopped cluster of a sample. Its logs are empty, and will include every refused proposal. */
export async function unpackCluster(sample: string, state: string): Promise<Cluster> {
  let unlock: (() => Promise<void>) | undefined;
  // Added first, so that it runs when the nodes have ended.
  atTestEnd(() => unlock?.());
  const cluster = await newCluster(async (directory) => {
    await unpack(sample, `${state}.tgz`, directory, '--strip-components=1');
    // A sample has fixed addresses, which only one test file can use at a time.
    const { listen } = loadConfig(nodePaths(directory, 'n1').config);
    // The lock fails while another test has it.
    const tryLock = () => lockDirectory(listen).catch(() => null);
    unlock = await eventually(`${listen} is free`, tryLock, OTHER_TEST_MS);
    rmSync(join(directory, 'cluster.json'), { force: true });
    for (const name of nodesOf(directory)) {
      const { config, log } = nodePaths(directory, name);
      writeFileSync(config, `logLevel = "debug"\n${readFileSync(config, 'utf8')}`);
      writeFileSync(log, '');
    }
  });
  cluster.isEncrypted = false;
  return cluster;
}

export const logOf = (cluster: Cluster, node: string) => readFileSync(nodePaths(cluster.directory, node).log, 'utf8');

export function expectNoRefusedCommand(cluster: Cluster): void {
  const lines = nodesOf(cluster.directory).flatMap((node) => logOf(cluster, node).split('\n'));
  expect(lines.filter((line) => line.includes('"msg":"ready"'))).not.toEqual([]);
  expect(lines.filter((line) => /needs feature level|"level":(50|60)/.test(line))).toEqual([]);
}
