/** Disks for the 512-byte guest, and the ways in which QEMU reaches them. */
import { readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import {
  bootSector,
  problemsOfDisk,
  problemsOfReports,
  type Report,
  SECTOR_BYTES,
} from '../../../../chaos/process/qemu/guest.ts';
import type { RawOptions } from '../../../../chaos/process/qemu/machine.ts';
import { NbdClient } from '../../../../src/nbd/client.ts';
import { ADMIN_PATH, temporaryDirectory } from '../clients.ts';
import type { Cluster } from '../cluster.ts';
import { atTestEnd, LAUNCHER, run, runToEnd } from '../processes.ts';

export type DiskFormat = 'raw' | 'qcow2' | 'luks';

/** Reads count only on a volume of more than 64 MiB. */
const IMAGE_BYTES = 96 * 2 ** 20;
const SECRET = ['--object', 'secret,id=key,data=test'];

export async function createGuestDisk(cluster: Cluster, name: string, format: DiskFormat = 'raw'): Promise<void> {
  await cluster.createVolume(name, '128M');
  const client = await NbdClient.connect(cluster.uri(name, 'n1'));
  await client.write(0, format === 'raw' ? bootSector() : await imageOf(format), { fua: true });
  await client.close();
}

/** Returns the start of an image with the boot sector. The volume's remainder takes the guest's writes. */
async function imageOf(format: 'qcow2' | 'luks'): Promise<Buffer> {
  const directory = temporaryDirectory();
  const [raw, image] = [join(directory, 'raw'), join(directory, 'image')];
  writeFileSync(raw, bootSector());
  truncateSync(raw, format === 'luks' ? 16 * 2 ** 20 : IMAGE_BYTES);
  const options = format === 'luks' ? [...SECRET, '-o', 'key-secret=key,iter-time=10'] : [];
  await run('qemu-img', ['convert', '-f', 'raw', '-O', format, ...options, raw, image]);
  return readFileSync(image);
}

export function nbdNode(cluster: Cluster, name: string, node: string): object {
  const server = { type: 'unix', path: cluster.node(node).nbdSocket };
  return { driver: 'nbd', server, export: name, 'reconnect-delay': 120 };
}

export function diskOn(file: object, format: DiskFormat = 'raw'): RawOptions {
  const blockdev = { driver: format, 'node-name': 'disk', file, ...(format === 'luks' && { 'key-secret': 'key' }) };
  return { options: [...SECRET, '-blockdev', JSON.stringify(blockdev)] };
}

/** Checks that the guest has had no error, and that the disk has each write that it reported. */
export async function expectIntact(cluster: Cluster, name: string, reports: Report[], format: DiskFormat = 'raw') {
  expect(problemsOfReports(reports)).toEqual([]);
  const copy = join(temporaryDirectory(), 'copy');
  const file = `file.driver=nbd,file.server.type=unix,file.server.path=${cluster.node('n1').nbdSocket}`;
  const source = `driver=${format},${format === 'luks' ? 'key-secret=key,' : ''}${file},file.export=${name}`;
  await run('qemu-img', ['convert', ...SECRET, '--image-opts', source, copy]);
  const disk = readFileSync(copy).subarray(0, (reports.length + 64) * SECTOR_BYTES);
  expect(problemsOfDisk(disk, reports.length)).toEqual([]);
}

/** The device records of one node's host. Its devices are unmapped when the test ends. */
export function deviceHost(cluster: Cluster, node: string) {
  const environment = { ...ADMIN_PATH, ARCHIPELAGO_MAPPED: join(temporaryDirectory(), 'mapped') };
  const words = (args: string[]) => [LAUNCHER, 'volume', ...args, '--socket', cluster.node(node).adminSocket];
  const volume = async (...args: string[]) => (await run(process.execPath, words(args), { environment })).trim();
  atTestEnd(async () => {
    for (const { id } of JSON.parse(await volume('mapped', '--json'))) await volume('unmap', `id:${id}`, '--force');
  });
  return {
    directory: environment.ARCHIPELAGO_MAPPED,
    /** Runs a `volume` command that must succeed, and returns its output. */
    volume,
    tryVolume: (...args: string[]) => runToEnd(process.execPath, words(args), { environment }),
  };
}
