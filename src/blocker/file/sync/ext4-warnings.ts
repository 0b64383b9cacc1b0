/**
 * Detects write-back errors that are older than every descriptor of this process. Once any program has received such an
 * error, the kernel reports it through no new descriptor. But ext4 also logs a warning for each failed write, and
 * counts its warnings in sysfs until it is unmounted (Linux 5.9). A marker records which of them are accounted for:
 *
 *     syncs/warnings.<cache>.<count>     a failed sync was counted after this mount had logged that many warnings
 *
 * Any other warning of ext4 passes for a write-back error too. A healthy file system logs none.
 */
import { existsSync } from 'node:fs';
import { isSystemError } from '../../../base/index.ts';
import { cacheName } from '../layout.ts';
import type { FileSystem } from '../system/file-system.ts';
import { mountOf } from '../system/mount.ts';

const WARNINGS = 'warnings.';

const counterOf = (mount: string) => `/sys/fs/ext4/${mount.split(' ')[0]}/warning_count`;

/** Whether the file system of a store has the counter. Without it, a write-back error can go unreported. */
export const countsWarnings = (directory: string): boolean => existsSync(counterOf(mountOf(directory)));

export class Ext4Warnings {
  private readonly files: FileSystem;
  private readonly markers: string;
  private readonly counter: string;
  private readonly cache: string;

  /** `markers` is the directory of the markers, and `mount` the id of its mount (`mount.ts`). */
  constructor(files: FileSystem, markers: string, bootId: string, mount: string) {
    this.files = files;
    this.markers = markers;
    this.counter = counterOf(mount);
    this.cache = cacheName(bootId, mount);
  }

  /** Returns the number of warnings so far if some are new, otherwise null. */
  async findNew(): Promise<number | null> {
    const count = this.read();
    if (count === 0) return null;
    try {
      await this.files.promises.readFile(this.markerOf(count));
      return null;
    } catch (error) {
      if (isSystemError(error, 'ENOENT')) return count;
      throw error;
    }
  }

  /** Records the result of `findNew`. The caller must have counted a failed sync since that call. */
  async acknowledge(count: number): Promise<void> {
    const { promises } = this.files;
    const outdated = (await promises.readdir(this.markers)).filter((name) => name.startsWith(WARNINGS));
    for (const name of outdated) await promises.rm(`${this.markers}/${name}`, { force: true });
    await promises.writeFile(this.markerOf(count), '', { mode: 0o600 });
  }

  private read(): number {
    try {
      return Number(this.files.readFileSync(this.counter).toString());
    } catch (error) {
      // Other file systems and older kernels have no counter, and a sandbox may hide it.
      if (isSystemError(error, 'ENOENT', 'EACCES', 'EPERM')) return 0;
      throw error;
    }
  }

  private markerOf(count: number): string {
    return `${this.markers}/${WARNINGS}${this.cache}.${count}`;
  }
}
