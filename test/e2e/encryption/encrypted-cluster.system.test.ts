/** Real clients on an encrypted store, which changes only whole sectors, and an independent reader of its format. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { backupsAt, MIB } from '../support/backups.ts';
import { nbdsh, pipeline, qemuIo, temporaryDirectory } from '../support/clients.ts';
import { shareCluster, startCluster } from '../support/cluster.ts';
import { run, runToEnd } from '../support/processes.ts';
import { s3Account } from '../support/s3.ts';
import { follow, MIRROR, mirror, runMirror } from '../support/standby.ts';
import { eventually } from '../support/wait.ts';

const DECRYPT = join(ROOT, 'scripts/decrypt-store-file.py');
const NBD_TOOLS = ['nbdcopy', 'python3-libnbd', 'qemu-img', 'qemu-io'];
const S3_TOOLS = ['aws', 'rclone', 's3cmd'];

/** Prints the errno of each unaligned change. The last one starts with whole blocks. */
const UNALIGNED_CHANGES = `
h.set_strict_mode(0)
for change in [
    lambda: h.pwrite(b'x' * 512, 1), lambda: h.pwrite(b'x', 0), lambda: h.zero(100, 512), lambda: h.trim(512, 7),
    lambda: h.pwrite(b'x' * (131072 + 1), 0),
]:
    try: change()
    except nbd.Error as error: print(error.errno)
print(h.pread(3, 511).hex())`;
const REFUSALS = `${'EINVAL\n'.repeat(5)}070707`;

/** Cinder copies an image of any size like this, and its backup drivers read and write at any offset. */
const OPENSTACK_DISK = `
import sys
sys.path.insert(0, '${ROOT}/openstack')
from archipelago_openstack.disk import Disk
with Disk(*sys.argv[1:]) as disk:
    disk.seek(5)
    disk.write(b'a' * 1100)
    disk.write(bytes(3))
    disk.seek(2001)
    disk.zero_rest()
    disk.seek(1103)
    print(disk.read(6).hex())`;

const padded = (content: Buffer) => Buffer.concat([content], Math.ceil(content.length / 512) * 512);

function fileWith(content: Uint8Array): string {
  const file = join(temporaryDirectory(), 'file');
  writeFileSync(file, content);
  return file;
}

requireTools([...NBD_TOOLS, ...S3_TOOLS, 'python3-cryptography'])('an encrypted cluster', () => {
  const cluster = shareCluster({ nodes: 3, store: 'file', isEncrypted: true });
  const start = () => backupsAt(cluster().admin('n1'));
  const expectContent = async (name: string, expected: Buffer) => {
    const content = await start().withDisk(name, (disk) => disk.read(0, disk.sizeBytes));
    expect(expected.equals(content), name).toBe(true);
  };

  it('refuses unaligned changes at the owner, at another node, and without negotiated block sizes', async () => {
    await cluster().json('volume', 'create', 'disk', '--size', '1M', '--block-size', '64K');
    await cluster().migrate('disk', 'n1');
    const [local, forwarded] = [cluster().uri('disk', 'n1'), cluster().uri('disk', 'n2')];
    await cluster()
      .admin('n1')
      .request('snapshotVolume', { name: 'disk', body: { name: 'disk@empty' } });
    await start().withDisk('disk', async (disk) => {
      // This client keeps the ownership at the first node.
      await disk.write(0, Buffer.alloc(MIB, 7));
      for (const uri of [local, forwarded]) {
        const output = await nbdsh(uri, `print(h.get_block_size(nbd.SIZE_MINIMUM))${UNALIGNED_CHANGES}`);
        expect(output.trim()).toBe(`512\n${REFUSALS}`);
      }
      expect(await cluster().owner('disk')).toBe('n1');
    });
    // Without the fixed newstyle, libnbd sends NBD_OPT_EXPORT_NAME.
    const legacy = `h.set_handshake_flags(0); h.connect_uri('${local}'); print(h.get_block_size(nbd.SIZE_MINIMUM))`;
    expect((await run('nbdsh', ['-c', legacy + UNALIGNED_CHANGES])).trim()).toBe(`0\n${REFUSALS}`);
    const expected = Buffer.alloc(MIB, 7);
    await expectContent('disk', expected);

    await qemuIo(forwarded, 'write -P 9 5 1000', 'write -z 65000 1001');
    await expectContent('disk', expected.fill(9, 5, 1005).fill(0, 65_000, 66_001));
    const copy = await runToEnd('nbdcopy', [fileWith(randomBytes(1000)), local]);
    expect(copy).toMatchObject({ status: 1, stderr: expect.stringContaining('unaligned') });
  });

  it('serves the unaligned I/O of the OpenStack drivers', async () => {
    await cluster().createVolume('cinder', '64K');
    const expected = Buffer.alloc(64 << 10, 7);
    await start().withDisk('cinder', (disk) => disk.write(0, expected));
    const output = await run('python3', ['-B', '-c', OPENSTACK_DISK, cluster().node('n1').nbdSocket, 'cinder']);
    expect(output.trim()).toBe('616100000007');
    await expectContent('cinder', expected.fill('a', 5, 1105).fill(0, 1105, 1108).fill(0, 2001));
  });

  longOnly(it)('imports, clones, writes and publishes images whose size is no multiple of a sector', async () => {
    const content = randomBytes(4 * MIB + 70_001);
    const raw = fileWith(content);
    await cluster().json('volume', 'import', raw, 'from-file');
    expect(await pipeline(cluster(), 'cat "$1" | archipelago volume import - from-pipe', raw)).toMatchObject({
      status: 0,
    });
    const { sdk } = await s3Account(cluster(), 'images');
    const Bucket = 'images';
    await sdk.createBucket({ Bucket });
    const vmdk = ['-O', 'vmdk', '-o', 'subformat=streamOptimized'];
    await run('qemu-img', ['convert', '-f', 'raw', ...vmdk, raw, `${raw}.vmdk`]);
    const images = { raw: content, gz: gzipSync(content), vmdk: readFileSync(`${raw}.vmdk`) };
    for (const [Key, Body] of Object.entries(images)) {
      await sdk.putObject({ Bucket, Key, Body });
      await cluster().json('volume', 'clone', `object:/images/images/${Key}`, Key);
    }
    const expected = padded(content);
    for (const name of ['from-file', 'from-pipe', ...Object.keys(images)]) await expectContent(name, expected);

    const { api, withDisk } = start();
    await withDisk('raw', (disk) => disk.write(expected.length - 1024, Buffer.alloc(512, 1)));
    expected.fill(1, expected.length - 1024, expected.length - 512);
    await expectContent('raw', expected);
    await api('resizeVolume', { name: 'raw', body: { size: expected.length - 512, shrink: true } });
    await api('resizeVolume', { name: 'raw', body: { size: expected.length } });
    expected.fill(0, expected.length - 512);
    await api('snapshotVolume', { name: 'raw', body: { name: 'raw@1' } });
    await cluster().json('volume', 'publish', 'raw@1', 'object:/images/images/published');
    const published = await sdk.getObject({ Bucket, Key: 'published' });
    expect(expected.equals(await published.Body!.transformToByteArray())).toBe(true);
  });

  longOnly(it)('accepts and reports AES256 for S3 clients', async () => {
    const { run: client, sdk } = await s3Account(cluster(), 'anna');
    const [small, large] = [fileWith(randomBytes(1001)), fileWith(randomBytes(9 * MIB + 1))];
    await sdk.createBucket({ Bucket: 'sse' });
    await client('aws', 's3', 'cp', '--sse', 'AES256', large, 's3://sse/aws');
    await client('s3cmd', 'put', '--server-side-encryption', '--multipart-chunk-size-mb=5', large, 's3://sse/s3cmd');
    await client('rclone', 'copyto', '--s3-server-side-encryption', 'AES256', small, 's3:sse/rclone');
    for (const [Key, file] of Object.entries({ aws: large, s3cmd: large, rclone: small })) {
      const { Body, ServerSideEncryption } = await sdk.getObject({ Bucket: 'sse', Key });
      const isEqual = readFileSync(file).equals(await Body!.transformToByteArray());
      expect([isEqual, ServerSideEncryption], Key).toEqual([true, 'AES256']);
    }
    expect(await client('aws', 's3api', 'get-bucket-encryption', '--bucket', 'sse')).toContain('"AES256"');
  });

  it('has the documented format, from which an independent program decrypts blocks, pages and backups', async () => {
    const store = join(cluster().directory, 'store');
    const list = (pattern: string) => globSync(pattern, { cwd: store });
    // Windows saves the key file like this.
    const key = fileWith(Buffer.from(`\ufeff ${readFileSync(cluster().keyFile, 'utf8').trim()}\r\n`, 'utf16le'));
    const decrypt = (path: string) => execFileSync(DECRYPT, [key, store, path]);
    const { api, withDisk } = start();
    const olderPages = list('pages/*/*');
    await api('createVolume', { body: { name: 'documented', size: 4 * MIB, blockSize: 64 << 10 } });
    // The block has holes of less and of more than a unit, encrypted zeros, and a partial last unit.
    const block = randomBytes(5 * 4096 + 1024).fill(0, 0, 1536);
    block.fill(0, 4608, 13_312).fill(0, 16_384, 16_896);
    await withDisk('documented', async (disk) => {
      await disk.write((42 << 16) + 1536, block.subarray(1536, 4608));
      await disk.write((42 << 16) + 13_312, block.subarray(13_312));
    });
    await api('snapshotVolume', { name: 'documented', body: { name: 'documented@1' } });
    const blocks = list('blocks/*/0000002a').map(decrypt);
    expect(blocks.map((each) => block.equals(each.subarray(0, block.length)))).toEqual([true]);
    expect(decrypt(list('pages/*/*').find((page) => !olderPages.includes(page))!).length).toBeGreaterThan(0);
    await eventually('the backup is current', async () => (await cluster().status()).store.copyBehindMs === 0);
    expect(gunzipSync(decrypt(list('registry/*.00000000')[0]!)).toString()).toContain('"archipelago-registry"');
    expect(
      await runToEnd(DECRYPT, [fileWith(Buffer.from('wrong')), store, olderPages[0] ?? 'pages/0000000000000001/0']),
    ).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('opens no key slot'),
    });
  });

  longOnly(it)('takes volumes with unaligned writes from a plain cluster, by restore and by standby', async () => {
    const plain = await startCluster({ nodes: 1, isEncrypted: false });
    const source = backupsAt(plain.admin('n1'));
    const size = 5 * MIB + 512;
    await source.api('createVolume', { body: { name: 'db', size, blockSize: 64 << 10, labels: { site: MIRROR } } });
    const scribble = async (shift: number) => {
      for (const offset of [1, 65_530, MIB - 3, size - 900]) await source.write('db', offset + shift, 777);
      await source.withDisk('db', (disk) => disk.zero(100 + shift, 33));
    };
    const target = join(temporaryDirectory(), 'target');
    await scribble(0);
    await mirror(plain, target);
    await follow(cluster(), target);
    await scribble(101);
    await runMirror(plain);
    await start().api('syncStandby');
    await start().api('promoteStandby', { body: {} });
    const { id } = await plain.json<{ id: string }>('backup', 'create', 'db', '--to', target);
    await cluster().json('backup', 'restore', id, 'restored', '--from', target);
    for (const name of ['db', 'restored']) {
      const expected = Buffer.from(await source.withDisk('db', (disk) => disk.read(0, size)));
      await expectContent(name, expected);
      await start().api('snapshotVolume', { name, body: { name: `${name}@moved` } });
      await qemuIo(
        cluster().uri(name, 'n2'),
        'write -P 3 512 512',
        'write -z 65024 1024',
        `write -P 4 ${size - 512} 512`,
      );
      await expectContent(
        name,
        expected
          .fill(3, 512, 1024)
          .fill(0, 65_024, 66_048)
          .fill(4, size - 512),
      );
      await start().roundTrip(name);
    }
  });

  longOnly(it)('still refuses unaligned changes of a client that the front has kept across a restart', async () => {
    const own = await startCluster({ nodes: 1, isEncrypted: true });
    await own.createVolume('disk', '1M');
    await own.terminate('n1');
    await own.startFront('n1');
    await own.start('n1');
    await own.ready();
    const [connected, restarted] = ['connected', 'restarted'].map((name) => join(own.directory, name));
    const waiting = `
import os, time
h.pwrite(b'\\7' * 1024, 0)
open('${connected}', 'w').close()
while not os.path.exists('${restarted}'): time.sleep(0.05)`;
    const output = nbdsh(own.uri('disk', 'n1'), waiting + UNALIGNED_CHANGES);
    await eventually('the client is connected', () => globSync(connected!).length > 0);
    await own.terminate('n1');
    await own.start('n1');
    writeFileSync(restarted!, '');
    expect((await output).trim()).toBe(REFUSALS);
  });
});
