/**
 * Keeps all requests of an operation in the directory in which it began. No descriptor stays open between requests, so
 * that the file system can be unmounted for a repair.
 */
import { type BigIntStats, constants } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { join } from 'node:path';
import {
  hasSystemd,
  isSystemError,
  missingText,
  pinOf,
  refuseUnmounted,
  replacedText,
  withUnpinnedPaths,
} from '../../base/index.ts';
import { hasCode } from './errors.ts';
import { TransientError } from './retries.ts';
import { TARGET_FILE } from './target-file.ts';

export class DirectoryRoot {
  private readonly name: string;
  private known: BigIntStats | null = null;
  /** The change time of the target file. A new mount may have other device and inode numbers, but no copy has this. */
  private createdNs: bigint | null = null;

  constructor(name: string) {
    this.name = name;
  }

  get wasOpened(): boolean {
    return this.known !== null;
  }

  /** `call` gets a path of the directory that no unmount or rename can redirect. */
  async use<Result>(call: (root: string) => Promise<Result>): Promise<Result> {
    const directory = await open(this.name, constants.O_RDONLY | constants.O_DIRECTORY).catch((error: unknown) => {
      throw this.wasOpened && isSystemError(error, 'ENOENT') ? displaced(missingText(this.name)) : error;
    });
    const pin = pinOf(this.name, directory.fd);
    try {
      await this.recognize(pin.path, await directory.stat({ bigint: true }));
      return await call(pin.path);
    } catch (error) {
      throw withUnpinnedPaths(pin, error);
    } finally {
      await directory.close();
    }
  }

  private async recognize(root: string, found: BigIntStats): Promise<void> {
    this.known ??= found;
    if (isSameDirectory(found, this.known)) {
      this.createdNs ??= await changeTimeOf(join(root, TARGET_FILE));
      return;
    }
    const createdNs = await changeTimeOf(join(root, TARGET_FILE));
    if (createdNs === null) throw displaced(missingText(this.name));
    if (createdNs !== this.createdNs) throw displaced(replacedText(this.name));
    this.known = found;
  }
}

/** Two disks in one slot have the same numbers. Without statx(2), Node reports the change time as the birth time. */
function isSameDirectory(found: BigIntStats, known: BigIntStats): boolean {
  const hasSameBirth = found.birthtimeNs === known.birthtimeNs || found.birthtimeNs === found.ctimeNs;
  return found.dev === known.dev && found.ino === known.ino && hasSameBirth;
}

async function changeTimeOf(path: string): Promise<bigint | null> {
  try {
    return (await stat(path, { bigint: true })).ctimeNs;
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return null;
    throw error;
  }
}

/** Refuses a path below a mount point that systemd manages, such as one of /etc/fstab, while that is not mounted. */
export async function refuseUnmountedTarget(path: string): Promise<void> {
  if (!hasSystemd()) return;
  await refuseUnmounted(path).catch((error: unknown) => {
    // Without D-Bus, only root can query systemd. The cluster's records of the location still protect the target.
    if (!hasCode(error, 'io-error')) throw error;
  });
}

export function displaced(problem: string): TransientError {
  return new TransientError('busy', `the target directory ${problem}`, {
    hint: 'mount its file system again, or put the original directory back',
  });
}
