/**
 * The files that the processes of this host use. Any of them may be on a file system whose server is unresponsive,
 * where a `stat` never returns. So a file's mount comes from /proc alone: from the mount id in `fdinfo`, or from the
 * mount table of the process's own namespace.
 *
 * The reads for each process and descriptor are synchronous, because the kernel responds from memory, and the thread
 * pool would cost several times the CPU time.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isSystemError, nextTurn } from '../../base/index.ts';
import { mountContaining } from './mount-table.ts';
import { type Mount, parseMounts } from './mounts.ts';

/** Those that can have device nodes, and answer a `stat` of an open file from memory. An overlay asks its layers. */
const LOCAL_FILE_SYSTEMS = /^(devtmpfs|tmpfs|ramfs|ext[234]|xfs|btrfs)$/;
/** The number of processes or descriptors that are examined in one turn of the event loop. */
const BATCH_ENTRIES = 64;

interface OpenFile {
  /** Its path in /proc. */
  readonly link: string;
  readonly mount: Mount;
}

/** One scan of /proc. Devices are given as MAJOR:MINOR. */
export class ProcessFiles {
  readonly pids: readonly string[];
  /** By mount namespace, with the paths that the links in /proc show. */
  readonly tables = new Map<string, Mount[]>();
  private readonly namespaces = new Map<string, string>();
  /** Mount ids are unique across namespaces, and a descriptor may come from another one. */
  private readonly mountsById = new Map<string, Mount>();

  private constructor(pids: readonly string[]) {
    this.pids = pids;
  }

  static async scan(): Promise<ProcessFiles> {
    const files = new ProcessFiles((await readdir('/proc')).filter((name) => /^\d+$/.test(name)));
    const views = new Set<string>();
    for (const [at, pid] of files.pids.entries()) {
      if (at % BATCH_ENTRIES === 0) await nextTurn();
      const [namespace, root] = [linkOf(pid, 'ns/mnt'), linkOf(pid, 'root')];
      if (namespace === null || root === null) continue;
      files.namespaces.set(pid, namespace);
      if (!views.has(`${namespace} ${root}`) && (await files.addTable(pid, namespace, root)))
        views.add(`${namespace} ${root}`);
    }
    return files;
  }

  /** A process in a chroot lists only the mounts below its root. Returns false if the process has ended. */
  private async addTable(pid: string, namespace: string, root: string): Promise<boolean> {
    const listed = parseMounts(await readProcessFile(pid, 'mountinfo'));
    const added = listed
      .filter(({ id }) => !this.mountsById.has(id))
      .map((mount) => ({ ...mount, path: join(root, `.${mount.path}`).replace(/(?<=.)\/$/, '') }));
    for (const mount of added) this.mountsById.set(mount.id, mount);
    this.tables.set(namespace, [...(this.tables.get(namespace) ?? []), ...added]);
    return listed.length > 0;
  }

  /** Whether the process has an open file, its working or root directory, or its program on one of the file systems. */
  async hasFilesOn(pid: string, devices: ReadonlySet<string>): Promise<boolean> {
    const table = this.tables.get(this.namespaces.get(pid) ?? '') ?? [];
    const paths = ['cwd', 'root', 'exe'].map((link) => linkOf(pid, link));
    const used = [
      ...paths.map((path) => (path?.startsWith('/') ? mountContaining(table, path) : undefined)),
      ...(await this.descriptorsOf(pid)).map(({ mount }) => mount),
    ];
    return used.some((mount) => mount !== undefined && devices.has(mount.device));
  }

  /** Whether the process has a file of the file system in its memory. It may have closed that file. */
  async hasMapped(pid: string, device: string): Promise<boolean> {
    const found = (await readProcessFile(pid, 'maps')).matchAll(/^\S+ \S+ \S+ (\w+):(\w+) /gm);
    return [...found].some(([, major, minor]) => `${Number(`0x${major}`)}:${Number(`0x${minor}`)}` === device);
  }

  /** Matches by number, because a container has its own device node. */
  async hasDeviceOpen(pid: string, devices: ReadonlySet<string>): Promise<boolean> {
    const local = (await this.descriptorsOf(pid)).filter(({ mount }) => LOCAL_FILE_SYSTEMS.test(mount.fileSystem));
    // A file that cannot be examined is on a failed file system, and is not the device.
    const files = await Promise.all(local.map(({ link }) => stat(link).catch(() => null)));
    return files.some((file) => file?.isBlockDevice() === true && devices.has(deviceNumberIn(file.rdev)));
  }

  /** Omits sockets and pipes, and the files of a mount that no namespace has any more. */
  private async descriptorsOf(pid: string): Promise<OpenFile[]> {
    const descriptors = unlessGone(() => readdirSync(`/proc/${pid}/fd`)) ?? [];
    const found: OpenFile[] = [];
    for (const [at, descriptor] of descriptors.entries()) {
      if (at % BATCH_ENTRIES === 0) await nextTurn();
      const mount = this.mountsById.get(mountIdOf(pid, descriptor) ?? '');
      if (mount !== undefined) found.push({ link: `/proc/${pid}/fd/${descriptor}`, mount });
    }
    return found;
  }
}

/** Decodes `st_rdev` to MAJOR:MINOR. */
export function deviceNumberIn(encoded: number): string {
  // Linux stores 12 bits of the major number between the two parts of the minor number.
  return `${(encoded >> 8) & 0xfff}:${(encoded & 0xff) | ((encoded >> 12) & 0xfff00)}`;
}

/** Returns an empty text if the process has ended. The mount table of a zombie fails with EINVAL. */
export async function readProcessFile(pid: string, name: string): Promise<string> {
  const text = await readFile(`/proc/${pid}/${name}`, 'utf8').catch((error: NodeJS.ErrnoException) =>
    isSystemError(error, 'EINVAL') ? null : nullIfGone(error),
  );
  return text ?? '';
}

function mountIdOf(pid: string, descriptor: string): string | null {
  return unlessGone(() => {
    // The `fdinfo` of other descriptors can be long, and takes their locks.
    if (!readlinkSync(`/proc/${pid}/fd/${descriptor}`).startsWith('/')) return null;
    return /^mnt_id:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/fdinfo/${descriptor}`, 'utf8'))?.[1] ?? null;
  });
}

function linkOf(pid: string, name: string): string | null {
  return unlessGone(() => readlinkSync(`/proc/${pid}/${name}`));
}

/** Returns null if the entry is gone, or is a path that the kernel cannot show because it is longer than a page. */
function unlessGone<Value>(read: () => Value): Value | null {
  try {
    return read();
  } catch (error) {
    return isSystemError(error, 'EINVAL', 'ENAMETOOLONG') ? null : nullIfGone(error as NodeJS.ErrnoException);
  }
}

/** Ignores errors from processes and descriptors that disappear, or are inaccessible, during the scan. */
export function nullIfGone(error: NodeJS.ErrnoException): null {
  if (isSystemError(error, 'ENOENT', 'ESRCH', 'ENXIO', 'ENODEV', 'EACCES', 'EPERM', 'ENOTCONN')) return null;
  throw error;
}
