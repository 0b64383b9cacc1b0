/** Plants recognizable content, names and secrets with every feature of a cluster, and searches a directory for them. */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { globSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { constants, gunzipSync } from 'node:zlib';
import { expect } from 'vitest';
import { isSystemError } from '../../../src/base/index.ts';
import { ROOT } from '../../tiers.ts';
import { MIB } from './backups.ts';
import { qemuIo, temporaryDirectory } from './clients.ts';
import type { Cluster } from './cluster.ts';
import { run } from './processes.ts';
import { type CreatedUser, type S3Clients, s3Account } from './s3.ts';
import { eventually } from './wait.ts';

const GZIP_MAGIC = Buffer.from('1f8b08', 'hex');

export class Planted {
  /** By label, the encodings of a value. */
  private readonly values = new Map<string, readonly Buffer[]>();

  get labels(): string[] {
    return [...this.values.keys()];
  }

  /** Returns a name that is valid everywhere. Sixteen bytes occur in no ciphertext by chance. */
  name(label: string): string {
    return this.text(label, `p${hash('sha256', label).slice(0, 15)}`);
  }

  text(label: string, text: string): string {
    expect(text.length, label).toBeGreaterThanOrEqual(16);
    this.values.set(label, [Buffer.from(text)]);
    return text;
  }

  bytes(label: string, bytes: Buffer): void {
    this.values.set(label, [bytes]);
  }

  /** Every sector has the planted value, and no two sectors are equal. */
  content(label: string, lengthBytes: number): Buffer {
    const content = Buffer.alloc(lengthBytes, this.name(label));
    for (let at = 0; at + 4 <= lengthBytes; at += 512) content.writeUInt32BE(at + 1, at);
    return content;
  }

  digest(label: string, algorithm: string, data: Buffer): void {
    const bytes = hash(algorithm, data, 'buffer');
    const texts = [bytes.toString('hex'), bytes.toString('base64'), bytes.toString('base64url')];
    this.values.set(label, [bytes, ...texts.map((text) => Buffer.from(text))]);
  }

  /** Returns, by label, the files that have the value in their path or content. It also looks into gzip streams. */
  search(directory: string): Record<string, string[]> {
    const found: Record<string, string[]> = {};
    for (const path of globSync('**', { cwd: directory })) {
      const content = readIfFile(join(directory, path));
      const places = [Buffer.from(path), content, ...gzipStreamsIn(content)];
      for (const [label, encodings] of this.values)
        if (places.some((place) => encodings.some((value) => place.includes(value))))
          found[label] = [...(found[label] ?? []), path];
    }
    return found;
  }
}

function readIfFile(path: string): Buffer {
  try {
    return statSync(path).isFile() ? readFileSync(path) : Buffer.alloc(0);
  } catch (error) {
    // The nodes are running.
    if (isSystemError(error, 'ENOENT')) return Buffer.alloc(0);
    throw error;
  }
}

function gzipStreamsIn(content: Buffer): Buffer[] {
  const streams: Buffer[] = [];
  for (let at = content.indexOf(GZIP_MAGIC); at >= 0; at = content.indexOf(GZIP_MAGIC, at + 1)) {
    try {
      streams.push(gunzipSync(content.subarray(at), { finishFlush: constants.Z_SYNC_FLUSH }));
    } catch {
      // Random bytes have the magic number too.
    }
  }
  return streams;
}

/** Returns the text of a `cluster backup` file. A sealed one is opened by its own key slots, without the store. */
export function readRegistryBackup({ keyFile }: Cluster, file: string): string {
  const bytes = readFileSync(file);
  const isPlain = GZIP_MAGIC.equals(bytes.subarray(0, GZIP_MAGIC.length));
  return gunzipSync(
    isPlain ? bytes : execFileSync(join(ROOT, 'scripts/decrypt-store-file.py'), [keyFile, file]),
  ).toString();
}

/** Returns the values, and the snapshot that has 'volume content'. */
export async function plantEverything(
  cluster: Cluster,
): Promise<{ planted: Planted; snapshot: string; user: CreatedUser }> {
  const planted = new Planted();
  const account = await s3Account(cluster, planted.name('account'));
  const snapshot = await plantVolumes(cluster, planted, account.user.account);
  await plantS3(cluster, planted, account, snapshot);
  await plantSwift(planted, account);
  await plantSecrets(cluster, planted, account.user.account);
  return { planted, snapshot, user: account.user };
}

async function plantVolumes(cluster: Cluster, planted: Planted, account: string): Promise<string> {
  const { request } = cluster.admin('n1');
  const scratch = temporaryDirectory();
  const fileOf = (label: string, lengthBytes: number) => {
    writeFileSync(join(scratch, 'content'), planted.content(label, lengthBytes));
    return join(scratch, 'content');
  };
  const write = (volume: string, label: string, offset: number, length: number) =>
    qemuIo(cluster.uri(volume, 'n1'), `write -s ${fileOf(label, length)} ${offset} ${length}`, 'flush');

  const [name, clone] = [planted.name('volume name'), planted.name('clone name')];
  const labels = { [planted.name('label key')]: planted.name('label value') };
  await request('createVolume', { body: { name, size: 8 * MIB, labels, account } });
  await write(name, 'volume content', 0, MIB);
  await write(name, 'sector content', 4 * MIB + 512, 512);
  const snapshot = `${name}@${planted.name('snapshot name')}`;
  await request('snapshotVolume', { name, body: { name: snapshot } });
  await cluster.json('volume', 'clone', snapshot, clone);
  await write(clone, 'copy-on-write content', 1024, 8192);
  await cluster.json('volume', 'snapshot-group', planted.name('group name'), name, clone);
  await cluster.json('access', 'grant', name, planted.name('TLS client'));
  await request('createSchedule', { body: { name: planted.name('schedule name'), labels, cron: '@yearly', keep: 1 } });

  const imported = planted.name('trashed volume name');
  await cluster.json('volume', 'import', fileOf('imported content', 70_001), imported);
  const target = join(scratch, 'target');
  const { id } = await cluster.json<{ id: string }>('backup', 'create', clone, '--to', target, '--allow-plain');
  await cluster.json('backup', 'restore', id, planted.name('restored volume name'), '--from', target);
  await request('setTrashRetention', { body: { retentionMs: 3_600_000 } });
  await request('removeVolume', { name: imported });
  return snapshot;
}

async function plantS3(cluster: Cluster, planted: Planted, { sdk, user }: S3Clients, snapshot: string): Promise<void> {
  const Bucket = planted.name('bucket name');
  await sdk.createBucket({ Bucket });
  await sdk.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: 'Enabled' } });
  await sdk.putBucketTagging({ Bucket, Tagging: { TagSet: [{ Key: 'k', Value: planted.name('bucket tag') }] } });
  const Statement = { Sid: planted.name('policy'), Effect: 'Allow', Principal: '*', Action: 's3:GetObject' };
  const Policy = JSON.stringify({ Statement: { ...Statement, Resource: `arn:aws:s3:::${Bucket}/public/*` } });
  await sdk.putBucketPolicy({ Bucket, Policy });

  const object = { Bucket, Key: planted.name('object name') };
  const Body = planted.content('object content', 4 * MIB + 1001);
  planted.digest('block hash', 'sha256', Body.subarray(0, 4 * MIB));
  planted.digest('ETag', 'md5', Body);
  await sdk.putObject({ ...object, Body: planted.content('old version content', 300) });
  const Metadata = { [planted.name('metadata key')]: planted.name('metadata value') };
  await sdk.putObject({ ...object, Body, Metadata, Tagging: `k=${planted.name('object tag')}` });
  await sdk.putObject({ Bucket, Key: planted.name('duplicate name'), Body });
  await sdk.copyObject({ Bucket, Key: planted.name('copy name'), CopySource: `${Bucket}/${object.Key}` });
  await sdk.putObject({ Bucket, Key: 'tiny', Body: planted.name('tiny object content') });
  const upload = { Bucket, Key: planted.name('multipart upload name') };
  const { UploadId } = await sdk.createMultipartUpload(upload);
  await sdk.uploadPart({ ...upload, UploadId, PartNumber: 1, Body: planted.content('part content', 100_000) });

  const folder = `object:/${user.account}/${Bucket}`;
  await cluster.json('volume', 'clone', `${folder}/${object.Key}`, planted.name('name of a clone of an object'));
  await cluster.json('volume', 'publish', snapshot, `${folder}/${planted.name('published snapshot name')}`);
  const image = join(temporaryDirectory(), 'image');
  writeFileSync(`${image}.raw`, planted.content('unpacked content', 256 << 10));
  await run('qemu-img', ['convert', '-c', '-O', 'qcow2', `${image}.raw`, image]);
  await sdk.putObject({ Bucket, Key: 'image', Body: readFileSync(image) });
  await cluster.json('volume', 'clone', `${folder}/image`, 'unpacked');
}

async function plantSwift(planted: Planted, { user }: S3Clients): Promise<void> {
  const credentials = { 'x-auth-user': `${user.account}:${user.user}`, 'x-auth-key': user.key };
  const session = (await fetch(user.authUrl, { headers: credentials })).headers;
  const send = async (method: string, path: string, headers: Record<string, string>, body: string | null = null) => {
    const all = { ...headers, 'x-auth-token': session.get('x-auth-token')! };
    const response = await fetch(session.get('x-storage-url') + path, { method, headers: all, body });
    expect(response.ok, `${method} ${path}: ${await response.text()}`).toBe(true);
    return response.headers;
  };
  await send('POST', '', { 'x-account-meta-temp-url-key': planted.name('temporary URL key of an account') });
  const container = `/${planted.name('container name')}`;
  await send('PUT', container, {
    'x-container-meta-temp-url-key': planted.name('temporary URL key of a container'),
    'x-container-read': planted.name('ACL entry'),
  });
  const path = `${container}/${planted.name('Swift object name')}`;
  await send('PUT', path, { 'x-object-meta-a': planted.name('Swift metadata') }, planted.name('Swift content'));
  await send('POST', `${path}?update`, { 'x-object-public': 'true' });
  planted.text('public link', (await send('HEAD', path, {})).get('x-object-public')!.split('/').at(-1)!);
}

/** The registry has the two secrets that sign all keys and sessions, and only hashes of the others. */
async function plantSecrets(cluster: Cluster, planted: Planted, account: string): Promise<void> {
  await cluster.json('account', 'create', account, '--user', planted.name('user name'), '--member');
  const { token } = await cluster.json<{ token: string }>(
    'token',
    'create',
    planted.name('API token name'),
    '--role',
    'reader',
  );
  const file = join(temporaryDirectory(), 'registry.gz');
  await cluster.json('cluster', 'backup', file);
  const registry = readRegistryBackup(cluster, file);
  const find = (label: string, pattern: RegExp) => planted.text(label, pattern.exec(registry)?.[1] ?? '');
  find('S3 secret', /^\["k",.*"secret":"(.*?)"/m);
  find('session secret', /^\["s",.*"secret":"(.*?)"/m);
  find('key hash', /"keyHash":"(.*?)"/);
  planted.digest('API token hash', 'sha256', Buffer.from(token));
}

/** Searches while the changes are in journals, and again after their checkpoints, a scrub and a clean stop. */
export async function searchAroundCheckpoints<Found>(cluster: Cluster, search: () => Promise<Found>) {
  await eventually('the registry backup is current', async () => (await cluster.status()).store.copyBehindMs === 0);
  const before = await search();
  await cluster.json('gc', 'run', '--now');
  await cluster.json('scrub', 'run');
  await cluster.down();
  return { before, after: await search() };
}
