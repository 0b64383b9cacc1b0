/** Small file systems that tests fill. Mounting needs root. */
import { execFileSync, spawnSync } from 'node:child_process';
import {
  closeSync,
  fsyncSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  rmSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Returns the mount point. `options` are appended to the mount options. */
export function mountSmall(
  kind: 'tmpfs' | 'ext4' | 'btrfs',
  bytes: number,
  atEnd: (end: () => void) => void,
  options = '',
): string {
  const home = mkdtempSync(join(tmpdir(), 'archipelago-disk-'));
  const [mount, image] = [join(home, 'mount'), join(home, 'image')];
  mkdirSync(mount);
  atEnd(() => {
    // The unmount is lazy, because the kernel may still be closing files.
    spawnSync('umount', ['--lazy', mount]);
    rmSync(home, { recursive: true, force: true });
  });
  if (kind === 'ext4') execFileSync('mkfs.ext4', ['-q', '-E', 'lazy_journal_init=1', image, `${bytes / 1024}k`]);
  if (kind === 'btrfs') {
    writeFileSync(image, '');
    truncateSync(image, bytes);
    execFileSync('mkfs.btrfs', ['-q', image]);
  }
  const source = {
    tmpfs: ['-t', 'tmpfs', '-o', `size=${bytes}${options}`, 'tmpfs'],
    ext4: ['-o', `loop,noinit_itable${options}`, image],
    btrfs: ['-o', `loop${options}`, image],
  };
  execFileSync('mount', [...source[kind], mount]);
  return mount;
}

/** Appends to a file until its file system has no block left. */
export function fillUp(path: string): void {
  const file = openSync(path, 'a');
  try {
    // The file system returns what it had reserved for delayed allocation when the file is synced.
    for (const bytes of [1 << 20, 4096, 1024, 1024]) {
      appendUntilFull(file, Buffer.alloc(bytes, 1));
      fsyncSync(file);
    }
  } finally {
    closeSync(file);
  }
}

function appendUntilFull(file: number, piece: Uint8Array): void {
  try {
    for (;;) writeSync(file, piece);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
  }
}
