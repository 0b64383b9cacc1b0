/** Cloning volumes from stored objects, and copying snapshots to objects, on three nodes. */
import { createHash, randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { allocatedBytes } from '../../../chaos/process/store-files.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { requireTools } from '../../support/tools.ts';
import { checksum, compare, qemuIo } from '../support/clients.ts';
import { shareCluster, type VolumeInfo } from '../support/cluster.ts';
import { authenticate, isGatewayUp } from '../support/object-clients.ts';
import { run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1024 ** 2;

requireTools(['curl', 'qemu-img', 'qemu-io', 'nbdcopy', 'xz'])('a stored object', () => {
  const cluster = shareCluster();
  let home: string;
  let path: string;
  let sum: string;
  let files: ReturnType<typeof authenticate>;
  const storeBytes = () => allocatedBytes(join(cluster().directory, 'store'));

  beforeAll(async () => {
    home = mkdtempSync(join(tmpdir(), 'e2e-'));
    path = join(home, 'disk.raw');
    // The last block is incomplete, and one block is all zeros.
    writeFileSync(
      path,
      Buffer.concat([randomBytes(9 * MIB), Buffer.alloc(8 * MIB), randomBytes(5 * MIB), randomBytes(1536)]),
    );
    sum = createHash('sha256').update(readFileSync(path)).digest('hex');
    const { key, authUrl } = await cluster().json<{ key: string; authUrl: string }>('account', 'create', 'demo');
    await eventually('the object gateway is up', () => isGatewayUp(authUrl));
    files = authenticate(authUrl, 'demo:admin', key);
    expect(files.status('images', '-X', 'PUT')).toBe('201');
    expect(files.status('images/disk.raw', '-T', path)).toBe('201');
  });
  afterAll(() => rmSync(home, { recursive: true, force: true }));

  it('is cloned at each node without copying data, and the clones outlive it', async () => {
    const before = storeBytes();
    for (const [place, node] of cluster().names.entries()) {
      const made = await cluster().jsonVia<VolumeInfo>(
        node,
        'volume',
        'clone',
        'object:/demo/images/disk.raw',
        `vm${place}`,
        '--account=demo',
      );
      expect(made).toMatchObject({ kind: 'volume', size: 22 * MIB + 1536, labels: { 'archipelago/account': 'demo' } });
    }
    expect(storeBytes() - before).toBeLessThan(MIB);
    expect(await compare(path, ...cluster().names.map((node, place) => cluster().uri(`vm${place}`, node)))).toEqual(
      Array(3).fill('Images are identical.'),
    );

    await qemuIo(cluster().uri('vm0', 'n1'), 'write -P 7 4M 64k', 'flush');
    expect(files.status('images/disk.raw', '-X', 'DELETE')).toBe('204');
    await cluster().json('gc', 'run', '--now');
    expect(await checksum(cluster().uri('vm1', 'n3'))).toBe(sum);
    await cluster().json('volume', 'snapshot', 'vm0', 'monday');
    const changed = Buffer.concat([readFileSync(path)]);
    changed.fill(7, 4 * MIB, 4 * MIB + 64 * 1024);
    expect(files.get('snapshots/monday').equals(changed)).toBe(true);

    // A copy is an ordinary object. It uses no extra space and does not depend on the snapshot.
    const used = storeBytes();
    expect(files.status('snapshots/monday', '-X', 'COPY', '-H', 'Destination: images/monday.raw')).toBe('201');
    expect(files.status('images/monday.raw', '-X', 'COPY', '-H', 'Destination: images/again.raw')).toBe('201');
    expect(storeBytes() - used).toBeLessThan(MIB);
    await cluster().json('volume', 'rm', 'monday');
    await cluster().json('gc', 'run', '--now');
    expect(files.get('images/monday.raw').equals(changed)).toBe(true);
    expect(files.get('images/again.raw', '-r', '4194300-4194310').equals(changed.subarray(4194300, 4194311))).toBe(
      true,
    );
    await cluster().json('volume', 'clone', 'object:/demo/images/monday.raw', 'monday');
    expect(await checksum(cluster().uri('monday', 'n2'))).toBe(createHash('sha256').update(changed).digest('hex'));
    expect(await cluster().cli(['volume', 'clone', 'object:/demo/images/disk.raw', 'late'])).toMatchObject({
      status: 3,
      error: { code: 'not-found', message: 'there is no object /demo/images/disk.raw' },
    });
  });

  it('releases all its space when its last clone is removed', async () => {
    for (const name of ['monday', 'vm0', 'vm1', 'vm2']) await cluster().json('volume', 'rm', name);
    for (const name of ['monday.raw', 'again.raw']) expect(files.status(`images/${name}`, '-X', 'DELETE')).toBe('204');
    await eventually('the objects are gone from the store', async () => {
      await cluster().json('gc', 'run', '--now');
      return storeBytes() < MIB;
    });
  });

  it('can be cloned when it is small or in another format, and is unpacked only once', async () => {
    const small = join(home, 'small');
    writeFileSync(small, randomBytes(3 * MIB + 100));
    await run('qemu-img', ['convert', '-c', '-O', 'qcow2', path, join(home, 'disk.qcow2')]);
    await run('xz', ['-k0', join(home, 'disk.qcow2')]);
    // The small object shares its generation with other objects.
    for (const name of ['first', 'small']) expect(files.status(`images/${name}`, '-T', small)).toBe('201');
    for (const name of ['disk.qcow2', 'disk.qcow2.xz'])
      expect(files.status(`images/${name}`, '-T', join(home, name))).toBe('201');
    for (const name of ['disk.qcow2', 'disk.qcow2.xz']) {
      await cluster().json('volume', 'clone', `object:/demo/images/${name}`, `of-${name}`);
      expect(await compare(path, cluster().uri(`of-${name}`, 'n2'))).toEqual(['Images are identical.']);
    }
    const used = storeBytes();
    const larger = await cluster().json<VolumeInfo>(
      'volume',
      'clone',
      'object:/demo/images/disk.qcow2',
      'larger',
      '--size',
      '1G',
    );
    expect(larger.size).toBe(1024 * MIB);
    expect(storeBytes() - used).toBeLessThan(MIB);

    const made = await cluster().json<VolumeInfo>('volume', 'clone', 'object:/demo/images/small', 'small');
    expect(made.size).toBe(3 * MIB + 512);
    expect(await compare(small, cluster().uri('small', 'n1'))).toEqual(['Images are identical.']);
    const raw = await cluster().json<VolumeInfo>(
      'volume',
      'clone',
      'object:/demo/images/disk.qcow2',
      'as-it-is',
      '--format',
      'raw',
    );
    expect(await compare(join(home, 'disk.qcow2'), cluster().uri(raw.name, 'n1'))).toEqual(['Images are identical.']);
  });

  it('can be cloned as soon as the object gateway has restarted', async () => {
    process.kill(cluster().filesPid('n1')!, 'SIGKILL');
    const problems = new Set<string>();
    await eventually('the clone exists', async () => {
      try {
        // This object has not been unpacked with this format yet.
        return await cluster()
          .admin('n1')
          .call('POST', '/v1/files/clone', { name: 'patient', file: '/demo/images/small', format: 'raw' });
      } catch (error) {
        problems.add(ArchipelagoError.from(error, 'a clone').code);
        return null;
      }
    });
    // An early attempt may fail because the gateway is down.
    expect(['timeout', 'unavailable']).toEqual(expect.arrayContaining([...problems]));
  });

  it('fails to clone with a specific error when it is not a disk image or the arguments are invalid', async () => {
    writeFileSync(join(home, 'empty'), '');
    await run('bash', ['-c', 'printf "PK\\3\\4" > "$0"; head -c 600 /dev/zero >> "$0"', join(home, 'zip')]);
    for (const name of ['empty', 'zip']) expect(files.status(`images/${name}`, '-T', join(home, name))).toBe('201');
    const clone = async (source: string, ...more: string[]) =>
      (await cluster().cli(['volume', 'clone', source, 'none', ...more])).error;
    expect(await clone('object:/demo/images/empty')).toMatchObject({
      code: 'invalid-argument',
      message: '/demo/images/empty is empty',
    });
    expect(await clone('object:/demo/images/zip')).toMatchObject({
      code: 'invalid-argument',
      message: expect.stringContaining('looks like zip'),
    });
    expect(await clone('object:/demo/images/small', '--size', '1M')).toMatchObject({ code: 'invalid-argument' });
    expect(await clone('object:images/small')).toMatchObject({
      code: 'invalid-argument',
      hint: 'use the form /ACCOUNT/BUCKET/NAME',
    });
    expect(await clone('monday', '--format', 'raw')).toMatchObject({ code: 'invalid-argument' });
  });
});
