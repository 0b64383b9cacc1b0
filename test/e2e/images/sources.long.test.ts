/** What imports and exports refuse and name, with images, locks and devices that real tools have made. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import { copyImage } from '../../../src/images/copy.ts';
import { type DestinationOptions, openDestination } from '../../../src/images/destination.ts';
import { fileSink } from '../../../src/images/endpoints.ts';
import { type ImageRequest, type OpenedImage, openImage } from '../../../src/images/open.ts';
import { requireTools } from '../../support/tools.ts';
import { pipeline, temporaryDirectory } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { run } from '../support/processes.ts';

const MIB = 1024 ** 2;
const { signal } = new AbortController();
const IN_USE = { code: 'in-use' };
const MKFS = ['mkfs.ext4', 'mkfs.xfs', 'mkfs.btrfs', 'mkfs.exfat', 'pvcreate', 'sgdisk', 'parted'];

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory();
});
const at = (name: string) => (name.startsWith('/') ? name : join(directory, name));
const sh = (script: string) => run('bash', ['-ec', `cd "$1"; ${script}`, 'bash', directory]);

async function open(name: string, format: ImageRequest['format'] = null): Promise<OpenedImage> {
  const image = await openImage({ source: at(name), format, allowBacking: directory }, systemClock, signal);
  onTestFinished(() => image.close());
  return image;
}

/** Copies and confirms, as an import does. */
async function contentOf(name: string): Promise<Buffer> {
  const image = await open(name);
  const source = 'copyTo' in image ? await image.read(systemClock) : image;
  const sink = await fileSink(at('copy'));
  try {
    await copyImage({ source, sink });
    await image.confirm(signal);
  } finally {
    for (const each of new Set([sink, source, image])) await each.close();
  }
  return readFileSync(at('copy'));
}

const destination = (name: string, options: Partial<DestinationOptions> = {}) =>
  openDestination({
    destination: at(name),
    format: null,
    inPlace: false,
    sizeBytes: 0,
    clock: systemClock,
    ...options,
  });

/** Starts a QEMU that keeps the image open until the end of the test. */
async function hold(name: string, ...options: string[]): Promise<void> {
  const child = spawn('qemu-io', [...options, at(name)]);
  const closed = once(child, 'close');
  onTestFinished(async () => {
    child.stdin.end();
    await closed;
  });
  await Promise.race([once(child.stdout, 'data'), closed.then(() => Promise.reject(new Error('qemu-io has failed')))]);
}

/** Calls a function of src/images as an unprivileged user, and returns the message of its error. */
function refusalWithoutRoot(file: string, name: string, argument: unknown): Promise<string> {
  const script = `const { ${name} } = await import('${join(import.meta.dirname, '../../../src/images', file)}');
    process.setgroups([]), process.setgid(65534), process.setuid(65534);
    await ${name}(${JSON.stringify(argument)}).catch(({ message }) => console.log(message));`;
  return run(process.execPath, ['--input-type=module', '--eval', script]);
}

async function loopDevice(name: string, options = ''): Promise<string> {
  const device = (await sh(`losetup --find --show ${options} ${name}`)).trim();
  onTestFinished(async () => void (await run('losetup', ['-d', device])));
  return device;
}

const OVERLAY = 'truncate -s 1M base.raw; qemu-img create -f qcow2 -F raw -b base.raw top.qcow2';

requireTools(['root', 'qemu-img', 'qemu-io', 'qemu-nbd', 'qemu-system-x86_64', 'losetup', ...MKFS])(
  'a transfer',
  () => {
    describe('of a file in use', () => {
      it.each([
        ['dense.raw', 'head -c 1M /dev/urandom >dense.raw'],
        ['sparse.raw', 'truncate -s 1G sparse.raw'],
        ['disk.gz', 'head -c 1M /dev/urandom | gzip >disk.gz'],
      ])('refuses %s while it has a writer', async (name, create) => {
        await sh(create);
        await hold(name, '-f', 'raw');
        await expect(open(name, 'raw')).rejects.toMatchObject(IN_USE);
        await expect(open(name)).rejects.toMatchObject(IN_USE);
      });

      it('reads a backing file and a read-only attachment, but does not overwrite them', async () => {
        await sh(`${OVERLAY}; truncate -s 1M cd.raw`);
        await hold('top.qcow2');
        await hold('cd.raw', '-r', '-f', 'raw');
        for (const name of ['base.raw', 'cd.raw']) {
          expect(await contentOf(name)).toHaveLength(MIB);
          for (const inPlace of [false, true])
            await expect(destination(name, { inPlace })).rejects.toMatchObject(IN_USE);
        }
      });

      it('keeps writers out of the whole chain until it ends', async () => {
        await sh(OVERLAY);
        const image = await open('top.qcow2');
        const write = (name: string) => sh(`qemu-io -f raw -c flush ${name}`);
        for (const name of ['top.qcow2', 'base.raw']) await expect(write(name)).rejects.toThrow('"write" lock');
        await image.close();
        await write('base.raw');
      });

      it.each([
        ['top.qcow2', 'echo x | dd of=base.raw conv=notrunc'],
        ['base.raw', 'cp -p base.raw new; mv new base.raw'],
        ['flat.vmdk', 'echo x | dd of=flat-flat.vmdk conv=notrunc'],
      ])('of %s fails after: %s', async (name, change) => {
        await sh(`${OVERLAY}; qemu-img create -f vmdk -o subformat=monolithicFlat flat.vmdk 1M`);
        const image = await open(name);
        await sh('chown 1 *');
        await image.confirm(signal);
        await sh(change);
        await expect(image.confirm(signal)).rejects.toThrow('has changed while it was being read');
      });

      it('does not replace a file that a guest has opened during the export', async () => {
        const sink = await destination('new.raw');
        await sink.close();
        await sh('truncate -s 1M new.raw');
        await hold('new.raw', '-f', 'raw');
        await expect(sink.keep?.()).rejects.toMatchObject(IN_USE);
        await sink.discard?.();
        expect([readdirSync(directory), readFileSync(at('new.raw')).length]).toEqual([['new.raw'], MIB]);
      });

      it('refuses a mounted device, and the file behind it', async () => {
        await sh('truncate -s 8M fs.raw; mkfs.ext4 -q fs.raw; mkdir mounted');
        const device = await loopDevice('fs.raw');
        await sh(`mount ${device} mounted`);
        try {
          for (const name of [device, 'fs.raw'])
            for (const start of [open, destination]) await expect(start(name)).rejects.toMatchObject(IN_USE);
        } finally {
          await sh('umount mounted');
        }
        expect(await contentOf(device)).toHaveLength(8 * MIB);
      });

      it('finds a QEMU that has a device open through a node of its own, as under libvirt', async () => {
        await sh('truncate -s 1M disk.raw');
        const device = await loopDevice('disk.raw');
        await sh(`cp -a ${device} node`);
        await hold('node', '-r', '-f', 'raw');
        expect(await contentOf(device)).toHaveLength(MIB);
        await expect(destination(device)).rejects.toThrow(/qemu-io \(process \d+\) has it open$/);
        await hold('node', '-f', 'raw');
        await expect(open(device)).rejects.toThrow(/qemu-io \(process \d+\) has it open for writing$/);
      });

      it('refuses a device beside a QEMU that the user cannot inspect', async () => {
        await sh('truncate -s 1M disk.raw');
        const device = await loopDevice('disk.raw');
        await sh(`cp -a ${device} node; cp -a ${device} own; chmod a+rx . own`);
        await hold('node', '-f', 'raw');
        expect(await refusalWithoutRoot('file-guard.ts', 'guardSource', at('own'))).toContain('may not inspect qemu');
      });

      it('refuses a last pass beside an unreadable file that may be a newer overlay', async () => {
        await sh(`qemu-img create -f qcow2 old.qcow2 1M; qemu-img create -f qcow2 -b old.qcow2 -F qcow2 new.qcow2
          ln -s nowhere dangling; chmod 755 . old.qcow2; chmod 600 new.qcow2`);
        const refusal = () =>
          refusalWithoutRoot('history/file-top.ts', 'refuseUnlessTop', { path: at('old.qcow2'), what: 'old' });
        expect(await refusal()).toMatch(/^cannot check whether old is the top of its chain: .*new.qcow2/);
        await sh('touch -d yesterday new.qcow2');
        expect(await refusal()).toBe('');
        await sh('chmod 711 .');
        expect(await refusal()).toContain('cannot check');
      });
    });

    describe('of a raw disk', () => {
      it.each([
        ['partition table', 'parted -s $1 mklabel msdos mkpart primary 1MiB 100%', 512],
        ['partition table', 'sgdisk -n 1:0:+1M $1', 512],
        ['partition table', 'sgdisk -n 1:0:+1M $1', 4096],
        ['ext file system', 'mkfs.ext4 -q -O 64bit $1', 4096],
        ['ext file system', 'mkfs.ext4 -q -t ext2 -b 1024 $1', 512],
        ['XFS file system', 'mkfs.xfs -q $1', 512],
        ['Btrfs file system', 'mkfs.btrfs -q $1', 512],
        ['exFAT file system', 'mkfs.exfat $1', 512],
        ['LVM physical volume', 'pvcreate --devices $1 $1', 512],
      ])('requires all of its %s: %s, with sectors of %i bytes', async (structure, create, sectorBytes) => {
        await sh('truncate -s 300M whole.raw');
        const device = await loopDevice('whole.raw', `--sector-size ${sectorBytes}`);
        await sh(`set -- ${device}; ${create}; sync $1; head -c 1M $1 >short.raw; truncate -s -512 short.raw`);
        await sh(`cp short.raw long.raw; truncate -s ${300 * MIB} long.raw`);
        await open('long.raw');
        await expect(open('short.raw')).rejects.toThrow(
          `${MIB - 512} bytes, and its ${structure} ends at ${300 * MIB}`,
        );
        await open('short.raw', 'raw');
      });

      it('requires all of its FAT file system', async () => {
        await sh('mkdir files; qemu-img convert fat:floppy:files whole.raw; head -c 1M whole.raw >short.raw');
        await open('whole.raw');
        await expect(open('short.raw')).rejects.toThrow(`its FAT file system ends at ${2880 * 1024}`);
      });

      it('refuses a short one in a compressed file, and as a backing file', async () => {
        await sh(
          `${OVERLAY}; mkfs.ext4 -q base.raw; gzip <base.raw >whole.gz; truncate -s -1 base.raw; gzip -k base.raw`,
        );
        expect(await contentOf('whole.gz')).toHaveLength(MIB);
        for (const name of ['base.raw.gz', 'top.qcow2'])
          await expect(contentOf(name)).rejects.toThrow(`is incomplete: it has ${MIB - 1} bytes`);
      });
    });

    describe('of a described image', () => {
      const data = randomBytes(MIB);
      beforeEach(() => writeFileSync(at('data'), data));
      const describeExtents = (...lines: string[]) =>
        writeFileSync(at('d.vmdk'), ['# Disk DescriptorFile', 'createType="vmfs"', ...lines, ''].join('\n'));

      it('has the zero extents and offsets of its VMDK descriptor', async () => {
        describeExtents('RW 8 ZERO', 'RW 2048 FLAT "data" 0', 'RW 16 ZERO', 'RW 8 VMFS "data" 8', 'RW 1 ZERO');
        const expected = [Buffer.alloc(4096), data, Buffer.alloc(8192), data.subarray(4096, 8192), Buffer.alloc(512)];
        expect((await contentOf('d.vmdk')).equals(Buffer.concat(expected))).toBe(true);
      });

      it('has the parent of its VMDK descriptor', async () => {
        const split = '-o subformat=twoGbMaxExtentSparse';
        await sh(
          `qemu-img convert -O vmdk ${split} data a.vmdk; qemu-img create -f vmdk ${split} -F vmdk -b a.vmdk b.vmdk`,
        );
        expect((await contentOf('b.vmdk')).equals(data)).toBe(true);
      });

      it('is refused if QEMU would read another disk than the VMDK descriptor lists', async () => {
        await sh('qemu-img convert -O vmdk -o subformat=twoGbMaxExtentSparse data a.vmdk');
        describeExtents('RW 4096 SPARSE "a-s001.vmdk"', 'RW 2048 FLAT "data" 0');
        await expect(open('d.vmdk')).rejects.toThrow(`describes ${3 * MIB} bytes, but its extents have ${2 * MIB}`);
        describeExtents('RW 2048 FLAT "data" 0', '#'.repeat(MIB), 'RW 2048 FLAT "data" 0');
        await expect(open('d.vmdk')).rejects.toThrow('descriptor of 1 MiB or more');
      });

      it.each([
        ['a-s001.vmdk', 'vmdk -o subformat=twoGbMaxExtentSparse a.vmdk', 'is one extent of a VMDK image'],
        ['a-flat.vmdk', 'vmdk -o subformat=monolithicFlat a.vmdk', 'is a data file of a VMDK image'],
        [
          'a.qcow2',
          'qcow2 --object secret,id=k,data=k -o encrypt.format=aes,encrypt.key-secret=k a.qcow2',
          'a.qcow2 is encrypted',
        ],
      ])('is refused with the cause: %s', async (name, options, message) => {
        await sh(`qemu-img create -f ${options} 1M`);
        await expect(open(name)).rejects.toThrow(message);
      });

      it('is the compressed and chunked disk of its OVF, if that matches the manifest', async () => {
        const file = '<File ovf:id="f" ovf:href="my disk" ovf:compression="gzip" ovf:chunkSize="500000"/>';
        const disk = '<Disk ovf:fileRef="f" ovf:format="http://www.vmware.com/interfaces/specifications/vmdk.html"/>';
        writeFileSync(at('m.ovf'), `<Envelope>${file}${disk}</Envelope>`);
        const pack = 'tar -cf m.ova m.ovf m.mf my* floppy.img';
        await sh(`qemu-img convert -O vmdk data vmdk; gzip <vmdk | split -da9 -b500000 - 'my disk.'
        echo other >floppy.img; sha256sum --tag my* >m.mf; ${pack}`);
        expect((await contentOf('m.ova')).equals(data)).toBe(true);
        expect((await open('m.ova')).leftBehind).toEqual([expect.stringMatching(/not imported: floppy.img$/)]);
        // The time in a gzip header has no checksum of its own.
        await sh(`echo -n x | dd of='my disk.000000000' bs=1 seek=4 conv=notrunc; ${pack}`);
        await expect(open('m.ova')).rejects.toThrow('my disk.000000000 does not match the manifest');
      });
    });

    describe('by the CLI', () => {
      const cluster = shareCluster({ nodes: 1 });
      const cli = (script: string) => pipeline(cluster(), `cd "$1"; ${script}`, directory);

      it('leaves no volume of a pipe that is cut short, or longer than --size', async () => {
        await sh('truncate -s 2M disk.raw; mkfs.ext4 -q disk.raw');
        expect(await cli('head -c 1M disk.raw | archipelago volume import - piped --size 4M')).toMatchObject({
          status: 1,
          stderr: expect.stringContaining(`it has ${MIB} bytes, and its ext file system ends at ${2 * MIB}`),
        });
        expect(await cli('cat disk.raw | archipelago volume import - long --size 1M --format raw')).toMatchObject({
          status: 2,
          stderr: expect.stringContaining('is larger than the volume'),
        });
        await expect.poll(() => cluster().json('volume', 'ls'), { timeout: 20_000 }).toMatchObject([{ name: 'first' }]);
      });

      it('names snapshots and VM state, and exports in the format of the name', async () => {
        await sh(`qemu-img create -f qcow2 a.qcow2 1M; qemu-img snapshot -c cold a.qcow2
        printf 'savevm live\\nquit\\n' | qemu-system-x86_64 -S -m 8 -nodefaults -display none -monitor stdio a.qcow2`);
        expect((await cli('archipelago volume import a.qcow2 a')).stderr).toMatch(/warning: .*: cold, live; --history/);
        expect(await cluster().json('volume', 'import', at('a.qcow2'), 'b')).toMatchObject({
          warnings: [expect.stringContaining('cold, live'), expect.stringMatching(/VM state .*: live$/)],
        });
        for (const options of [[], ['--in-place']])
          await cluster().json('volume', 'export', 'a', at('b.qcow2'), ...options);
        await sh('qemu-img compare -F qcow2 a.qcow2 b.qcow2');
      });
    });
  },
);
