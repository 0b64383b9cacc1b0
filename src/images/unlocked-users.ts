/** Finds the users of an image that no lock reveals. Entries that vanish are skipped. */
import { type BigIntStats, constants } from 'node:fs';
import { lstat, readdir, readFile, readlink, stat } from 'node:fs/promises';
import { ArchipelagoError, isSystemError } from '../base/index.ts';

const entriesOf = (directory: string) => readdir(directory).catch((): string[] => []);
const textOf = (path: string) => readFile(path, 'utf8').catch(() => '');
// A process can close a descriptor at any time, and a detached loop device has no file.
const statsOf = (path: string) => stat(path, { bigint: true }).catch(() => null);

/**
 * Names a QEMU process that has the block device open. Locks belong to a device node, and libvirt gives each guest
 * nodes of its own in a private /dev. Throws if a process that this user cannot inspect may be one.
 */
export async function qemuOn(device: BigIntStats, onlyWriters: boolean): Promise<string | null> {
  if ((await textOf('/proc/1/comm')) === '') throw uninspectable('the processes of other users');
  for (const pid of await entriesOf('/proc')) {
    const name = /^\d+$/.test(pid) ? (await textOf(`/proc/${pid}/comm`)).trim() : '';
    // The guest agent runs inside a VM, and opens no disk image.
    if (!/^(qemu(?!-ga$)|kvm$)/.test(name)) continue;
    for (const descriptor of await descriptorsOf(pid, name)) {
      const link = `/proc/${pid}/fd/${descriptor}`;
      const target = await statsOf(link);
      if (!target?.isBlockDevice() || target.rdev !== device.rdev) continue;
      // The link's mode reflects the access mode of the descriptor.
      const { mode } = await lstat(link).catch(() => ({ mode: 0 }));
      if (!onlyWriters || mode & constants.S_IWUSR) return `${name} (process ${pid})`;
    }
  }
  return null;
}

async function descriptorsOf(pid: string, name: string): Promise<string[]> {
  try {
    // The descriptors need the same permission as this link. Listing them may need less.
    await readlink(`/proc/${pid}/exe`);
    return await readdir(`/proc/${pid}/fd`);
  } catch (error) {
    // A kernel thread and an exiting process have no command line.
    if (isSystemError(error, 'ENOENT', 'ESRCH') || (await textOf(`/proc/${pid}/cmdline`)) === '') return [];
    throw uninspectable(`${name} (process ${pid})`, error);
  }
}

function uninspectable(subject: string, cause?: unknown): ArchipelagoError {
  const message = `cannot check whether a guest uses the block device: this user may not inspect ${subject}`;
  return new ArchipelagoError('forbidden', message, { cause, hint: 'run the command as root' });
}

/** Names a loop device that is attached to the file. A file system on it may have unwritten changes. */
export async function loopDeviceOn(file: BigIntStats, onlyWriters: boolean): Promise<string | null> {
  const loops = (await entriesOf('/sys/block')).filter((name) => name.startsWith('loop'));
  const users = await Promise.all(
    loops.map(async (name) => {
      const backing = await statsOf((await textOf(`/sys/block/${name}/loop/backing_file`)).slice(0, -1));
      if (backing?.dev !== file.dev || backing.ino !== file.ino) return [];
      return onlyWriters && (await textOf(`/sys/block/${name}/ro`)) === '1\n' ? [] : [`/dev/${name}`];
    }),
  );
  return users.flat()[0] ?? null;
}
