/** Real-world images: in foreign formats, compressed, in archives, truncated, and with references to other files. */
import { spawn } from 'node:child_process';
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { bootSector } from '../../../chaos/process/qemu/guest.ts';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { compare, nbdkit, pipeline, temporaryDirectory } from '../support/clients.ts';
import { shareCluster, type VolumeInfo } from '../support/cluster.ts';
import { run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1024 ** 2;
const IDENTICAL = expect.stringContaining('Images are identical.');

requireTools(['qemu-img', 'qemu-nbd', 'qemu-system-x86_64', 'nbdkit', 'xz', 'zstd', 'bzip2'])('an image', () => {
  const cluster = shareCluster({ nodes: 1 });
  const directory = mkdtempSync(join(tmpdir(), 'e2e-'));
  afterAll(() => rmSync(directory, { recursive: true, force: true }));
  const at = (name: string) => join(directory, name);
  const disk = at('disk.raw');
  const convert = (name: string, format: string, ...options: string[]) =>
    run('qemu-img', ['convert', '-f', 'raw', '-O', format, ...options, disk, at(name)]);
  const importing = (name: string, ...options: string[]) =>
    cluster().cli(['volume', 'import', at(name), 'volume', ...options]);
  const expectTheDisk = async () => {
    expect(await compare(disk, cluster().uri('volume', 'n1'))).toEqual([IDENTICAL]);
    await cluster().json('volume', 'rm', 'volume');
  };
  const expectRefusal = async (
    refused: Awaited<ReturnType<typeof importing>>,
    status: number,
    message: RegExp,
    hint = /./,
  ) => {
    expect([refused.status, refused.error?.message, refused.error?.hint]).toEqual([
      status,
      expect.stringMatching(message),
      expect.stringMatching(hint),
    ]);
    expect((await cluster().json<VolumeInfo[]>('volume', 'ls')).map(({ name }) => name)).toEqual(['first']);
  };

  beforeAll(async () => {
    // The disk is bootable, and has data up to its last byte.
    const file = openSync(disk, 'w');
    writeSync(file, bootSector());
    writeSync(file, Buffer.alloc(3 * MIB, 'data '), 0, 3 * MIB, MIB);
    writeSync(file, Buffer.alloc(64 * 1024, 'end'), 0, 64 * 1024, 12 * MIB - 64 * 1024);
    await convert('disk.qcow2', 'qcow2');
    await convert('compressed.qcow2', 'qcow2', '-c');
    await convert('disk.vmdk', 'vmdk');
    await convert('stream.vmdk', 'vmdk', '-o', 'subformat=streamOptimized');
    await convert('flat.vmdk', 'vmdk', '-o', 'subformat=monolithicFlat');
    await convert('split.vmdk', 'vmdk', '-o', 'subformat=twoGbMaxExtentSparse');
    await convert('disk.vhdx', 'vhdx');
    await convert('disk.vdi', 'vdi');
    await convert('disk.VHD', 'vpc', '-o', 'force_size=on');
    await convert('fixed.vhd', 'vpc', '-o', 'subformat=fixed,force_size=on');
    await run('gzip', ['-k', disk, at('fixed.vhd')]);
    await run('xz', ['-k', '-0', disk, at('disk.qcow2')]);
    await run('zstd', ['-q', '-k', disk]);
    await run('bzip2', ['-k', disk]);
    writeFileSync(at('machine.ovf'), '<Envelope/>');
    await run('tar', ['-C', directory, '-cf', at('machine.ova'), 'machine.ovf', 'stream.vmdk']);
    await run('tar', ['-C', directory, '-cf', at('two.ova'), 'machine.ovf', 'stream.vmdk', 'disk.vmdk']);
    copyFileSync(at('disk.qcow2'), at('cloud.img'));
  });

  const expectImport = async (name: string) => {
    expect(await importing(name)).toMatchObject({ status: 0 });
    await expectTheDisk();
  };

  it.each(['disk.qcow2', 'disk.raw.xz', 'machine.ova'])('is imported: %s', expectImport);

  longOnly(
    it.each([
      'compressed.qcow2',
      'disk.vmdk',
      'stream.vmdk',
      'disk.vhdx',
      'disk.vdi',
      'disk.VHD',
      'fixed.vhd',
      'fixed.vhd.gz',
      'disk.raw.gz',
      'disk.qcow2.xz',
      'disk.raw.zst',
      'disk.raw.bz2',
    ]),
  )('is imported when its extension matches its content: %s', expectImport);

  it('is exported unchanged, in formats that qemu-img reads', async () => {
    await cluster().json('volume', 'import', at('disk.vmdk'), 'volume');
    for (const [name, ...options] of [['out.raw'], ['out.qcow2', '--format', 'qcow2']] as const) {
      await cluster().json('volume', 'export', 'volume', at(name), ...options);
      const format = name.slice('out.'.length);
      expect(await run('qemu-img', ['compare', '-f', 'raw', '-F', format, disk, at(name)])).toContain(
        'Images are identical.',
      );
      expect(statSync(at(name)).blocks * 512).toBeLessThan(6 * MIB);
    }
    await run('qemu-img', ['check', at('out.qcow2')]);
    await expectTheDisk();
  });

  longOnly(it)('needs --format when only its content suggests another format', async () => {
    await expectRefusal(
      await importing('cloud.img'),
      2,
      /cloud.img looks like qcow2$/,
      /--format qcow2 .*--format raw/,
    );
    const scripts = [
      'cat "$1" | archipelago volume import - volume',
      'archipelago volume import <(cat "$1") volume',
      'archipelago volume import - volume < "$1"',
    ];
    for (const script of scripts) {
      const { status, stderr } = await pipeline(cluster(), script, at('disk.qcow2'));
      expect([status, stderr]).toEqual([2, expect.stringMatching(/looks like qcow2\nhint: add --format qcow2/)]);
      expect(
        await pipeline(
          cluster(),
          `${script} --format qcow2`.replace('- volume < "$1" --format qcow2', '- volume --format qcow2 < "$1"'),
          at('disk.qcow2'),
        ),
      ).toMatchObject({ status: 0 });
      await expectTheDisk();
    }
    const served = await nbdkit('file', at('disk.vmdk'));
    await expectRefusal(
      await cluster().cli(['volume', 'import', served, 'volume']),
      2,
      /looks like vmdk$/,
      /--format vmdk/,
    );
    await cluster().json('volume', 'import', served, 'volume', '--format', 'auto');
    await expectTheDisk();
    await cluster().json('volume', 'import', at('cloud.img'), 'volume', '--format', 'raw');
    expect(await compare(at('cloud.img'), cluster().uri('volume', 'n1'))).toEqual([IDENTICAL]);
    await cluster().json('volume', 'rm', 'volume');
  });

  longOnly(it)('is refused when its content does not match its extension or --format', async () => {
    copyFileSync(disk, at('raw.vmdk'));
    await expectRefusal(
      await importing('raw.vmdk'),
      2,
      /raw.vmdk has a vmdk file extension, but its content is not/,
      /complete.*--format raw/,
    );
    await expectRefusal(await importing('disk.raw.gz', '--format', 'xz'), 2, /is not in xz format/, /looks like gz/);
    writeFileSync(at('disk.zip'), 'PK\x03\x04 and so on');
    await expectRefusal(await importing('disk.zip'), 2, /looks like zip, which cannot be imported/);
    await expectRefusal(await importing('two.ova'), 2, /two.ova contains 2 disks: stream.vmdk, disk.vmdk/);
  });

  longOnly(
    it.each([
      'disk.qcow2',
      'disk.vmdk',
      'stream.vmdk',
      'disk.vdi',
      'disk.vhdx',
      'fixed.vhd',
      'disk.raw.gz',
      'disk.raw.xz',
      'disk.raw.zst',
      'disk.raw.bz2',
      'machine.ova',
    ]),
  )('is refused when it is truncated: %s', async (name) => {
    const half = at(`half-${name}`);
    copyFileSync(at(name), half);
    truncateSync(half, Math.floor(statSync(half).size / 2));
    const { status, error } = await importing(`half-${name}`);
    expect([status, error?.message]).toEqual([
      expect.toBeOneOf([1, 2]),
      expect.stringMatching(/incomplete|truncated|content is not/),
    ]);
  });

  longOnly(it)('is refused when less than one qcow2 cluster is missing', async () => {
    const whole = statSync(at('disk.qcow2')).size;
    copyFileSync(at('disk.qcow2'), at('almost.qcow2'));
    truncateSync(at('almost.qcow2'), whole - 512);
    await expectRefusal(
      await importing('almost.qcow2'),
      1,
      new RegExp(`incomplete: it has ${whole - 512} bytes, and its data ends at ${whole}`),
    );
  });

  it('may refer to other files only in the allowed directory', async () => {
    const create = (name: string, ...options: string[]) =>
      run('qemu-img', ['create', '-q', '-f', 'qcow2', ...options, at(name)]);
    await create('overlay.qcow2', '-F', 'raw', '-b', disk);
    await create('second.qcow2', '-F', 'qcow2', '-b', 'overlay.qcow2');
    await create('secret.qcow2', '-F', 'raw', '-b', '/etc/passwd');
    mkdirSync(at('elsewhere'));
    const hint = /--allow-backing/;
    await expectRefusal(await importing('overlay.qcow2'), 4, /refers to a backing file, '.*disk.raw'/, hint);
    await expectRefusal(await importing('flat.vmdk'), 4, /refers to a data file, 'flat-flat.vmdk'/, hint);
    const elsewhere = await importing('second.qcow2', '--allow-backing', at('elsewhere'));
    expect([elsewhere.status, elsewhere.error?.message]).toEqual([4, expect.stringContaining('is outside')]);
    const secret = await importing('secret.qcow2', '--allow-backing', directory);
    expect([secret.status, secret.error?.message]).toEqual([
      4,
      expect.stringContaining("'/etc/passwd', which is outside"),
    ]);
    for (const name of ['second.qcow2', 'flat.vmdk', 'split.vmdk']) {
      expect(await importing(name, '--allow-backing', directory)).toMatchObject({ status: 0 });
      await expectTheDisk();
    }
  });

  longOnly(it)('with an external data file needs --allow-backing', async () => {
    writeFileSync(at('data.raw'), Buffer.alloc(MIB, 'x'));
    await run('qemu-img', [
      'create',
      '-q',
      '-f',
      'qcow2',
      '-o',
      `data_file=${at('own.raw')},data_file_raw=on`,
      at('keeper.qcow2'),
      '1M',
    ]);
    copyFileSync(at('data.raw'), at('own.raw'));
    await expectRefusal(await importing('keeper.qcow2'), 4, /refers to a data file, '.*own.raw'/, /--allow-backing/);
    expect(await importing('keeper.qcow2', '--allow-backing', directory)).toMatchObject({ status: 0 });
    expect(await compare(at('data.raw'), cluster().uri('volume', 'n1'))).toEqual([IDENTICAL]);
    await cluster().json('volume', 'rm', 'volume');
  });

  longOnly(it)('whose backing file is a URL causes no network connection', async () => {
    let calls = 0;
    const server = createServer((socket) => {
      calls++;
      socket.destroy();
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as { port: number };
    await run('qemu-img', [
      'create',
      '-q',
      '-u',
      '-f',
      'qcow2',
      '-F',
      'raw',
      '-b',
      `nbd://127.0.0.1:${port}/x`,
      at('caller.qcow2'),
      '1M',
    ]);
    await expectRefusal(await importing('caller.qcow2'), 4, /refers to a backing file, 'nbd:/);
    const allowed = await importing('caller.qcow2', '--allow-backing', directory);
    expect([allowed.status, allowed.error?.message]).toEqual([4, expect.stringContaining('which is not a file path')]);
    server.close();
    expect(calls).toBe(0);
  });

  it('in VMDK format boots', async () => {
    await cluster().json('volume', 'import', at('stream.vmdk'), 'machine');
    const guest = spawn('qemu-system-x86_64', [
      ...[
        '-nodefaults',
        '-no-user-config',
        '-display',
        'none',
        '-machine',
        'pc,accel=tcg',
        '-m',
        '16',
        '-serial',
        'stdio',
      ],
      ...['-drive', `format=raw,if=virtio,file=${cluster().uri('machine', 'n1')}`],
    ]);
    onTestFinished(async () => {
      const ended = new Promise((resolve) => guest.once('close', resolve));
      guest.kill('SIGKILL');
      await ended;
    });
    let output = '';
    guest.stdout.setEncoding('latin1').on('data', (text: string) => {
      output += text;
    });
    await eventually('the guest writes to its disk', () => output.includes('00000003\n'));
    expect(output).toMatch(/^00000001\n00000002\n/);
  });

  it('leaves no temporary files', async () => {
    const temporary = temporaryDirectory();
    for (const name of ['disk.qcow2.xz', 'overlay.qcow2', 'half-disk.qcow2']) {
      await pipeline(cluster(), 'TMPDIR="$1" archipelago volume import "$2" volume', temporary, at(name));
    }
    expect(readdirSync(temporary).filter((name) => name !== 'node-compile-cache')).toEqual([]);
    await expectTheDisk();
  });
});
