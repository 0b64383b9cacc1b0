/**
 * Finds the loop devices on top of a device. `losetup --associated` would examine the file of every loop device, which
 * may be on another program's dead mount.
 */
import { readdir } from 'node:fs/promises';
import { basename } from 'node:path';
import { attributeOf } from '../host-device/identity.ts';
import { fileIdentity } from '../host-device/mount-table.ts';
import { mounts } from '../host-device/mounts.ts';
import { ProcessFiles } from '../host-device/process-files.ts';

/** Returns the loop devices stacked on these devices, topmost first. */
export async function loopsOn(paths: readonly string[]): Promise<string[]> {
  const loops = (await readdir('/sys/block')).filter((name) => /^loop\d+$/.test(name)).map((name) => `/dev/${name}`);
  const backingFiles = await Promise.all(loops.map((loop) => attributeOf(loop, 'loop/backing_file')));
  const [own, { tables }] = [await mounts(), await ProcessFiles.scan()];
  const isOn = (file: string, path: string) =>
    // The path loses its /dev when the mount namespace that created the loop device ends.
    file === `/${basename(path)}` ||
    // kubelet uses a bind mount of the device node, which only its own namespace may have.
    [own, ...tables.values()].some((table) => fileIdentity(table, file) === fileIdentity(own, path));
  const above = (path: string): string[] =>
    loops.filter((_, at) => backingFiles[at] && isOn(backingFiles[at], path)).flatMap((loop) => [...above(loop), loop]);
  return paths.flatMap(above);
}
