/** The temporary copies of an image for an encrypted store: QEMU and tar read them, and their files have no plaintext. */
import { randomBytes } from 'node:crypto';
import { globSync, mkdtempSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { systemClock } from '../../src/daemon/clock.ts';
import { openImage } from '../../src/images/open.ts';
import { run } from '../e2e/support/processes.ts';
import { requireTools } from '../support/tools.ts';

const MIB = 2 ** 20;
const DISK = randomBytes(3 * MIB).fill(0, 70_000, 2 * MIB + 5);

/** Returns the content of the unlinked temporary files that this process has open. */
function readCopies(): Buffer[] {
  return globSync('/proc/self/fd/*').flatMap((path) => {
    try {
      return /archipelago-\w+ \(deleted\)$/.test(readlinkSync(path)) ? [readFileSync(path)] : [];
    } catch {
      // The listing had a descriptor of its own.
      return [];
    }
  });
}

requireTools(['qemu-img', 'qemu-nbd'])('a temporary copy', () => {
  let home: string;

  beforeAll(() => {
    home = mkdtempSync(join(tmpdir(), 'sealed-copy-'));
    writeFileSync(join(home, 'raw'), DISK);
  });
  afterAll(() => rmSync(home, { recursive: true, force: true }));

  async function convert(name: string, ...options: string[]): Promise<Buffer> {
    await run('qemu-img', ['convert', '-f', 'raw', '-O', ...options, join(home, 'raw'), join(home, name)]);
    return readFileSync(join(home, name));
  }

  /** The compression forces a copy. */
  async function unpack(name: string, image: Buffer, isSealed = true) {
    const source = join(home, `${name}.gz`);
    writeFileSync(source, gzipSync(image, { level: 1 }));
    const request = { source, format: null, allowBacking: null, sealsCopies: () => isSealed };
    const disk = await openImage(request, systemClock, new AbortController().signal);
    const reader = 'copyTo' in disk ? await disk.read(systemClock) : disk;
    const isEqual = DISK.equals(await reader.read(0, DISK.length));
    const copies = readCopies();
    for (const each of new Set([reader, disk])) await each.close();
    expect([copies.length > 0, readCopies()]).toEqual([true, []]);
    return { isEqual, hasPlaintext: copies.some((copy) => copy.includes(DISK.subarray(-64))) };
  }

  it('is plain for a plain store', async () => {
    expect(await unpack('a.qcow2', await convert('a.qcow2', 'qcow2'), false)).toEqual({
      isEqual: true,
      hasPlaintext: true,
    });
  });

  it.each([
    ['b.qcow2', 'qcow2'],
    ['c.qcow2', 'qcow2 -c'],
    ['d.vmdk', 'vmdk -o subformat=streamOptimized'],
    ['e.vhd', 'vpc -o subformat=fixed,force_size=on'],
    ['f.vhdx', 'vhdx'],
    ['g.vdi', 'vdi'],
  ])('is sealed for %s, as %s', async (name, options) => {
    expect(await unpack(name, await convert(name, ...options.split(' ')))).toEqual({
      isEqual: true,
      hasPlaintext: false,
    });
  });

  it('is sealed for an archive, and for the disk in it', async () => {
    await convert('inner.vmdk', 'vmdk');
    await run('tar', ['-C', home, '-cf', join(home, 'h.ova'), 'inner.vmdk', 'raw']);
    expect(await unpack('h.ova', readFileSync(join(home, 'h.ova')))).toEqual({ isEqual: true, hasPlaintext: false });
  });

  it('is refused if it is truncated, or refers to another file', async () => {
    const image = await convert('i.qcow2', 'qcow2');
    await expect(unpack('i.qcow2', image.subarray(0, -1000))).rejects.toThrow('incomplete');
    await run('qemu-img', ['create', '-f', 'qcow2', '-F', 'raw', '-b', join(home, 'raw'), join(home, 'j.qcow2')]);
    await expect(unpack('j.qcow2', readFileSync(join(home, 'j.qcow2')))).rejects.toThrow('only the image itself');
    expect(readCopies()).toEqual([]);
  });
});
