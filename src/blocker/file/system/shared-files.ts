/**
 * File system calls for a directory that several hosts share, such as NFS, GlusterFS or a NAS. Written data is on the
 * server's disk when the call completes. Any host can therefore continue from it, and a crash of this host loses
 * nothing.
 *
 * Files are opened with O_DSYNC. The server's file system must make a new file's directory entry durable with the first
 * such write, as ext4 and XFS do. Renames and truncations are followed by a sync, because a later in-place write would
 * not cover them.
 *
 * Cache coherence between the hosts depends on the mount options; `shared-probe.ts` checks it.
 */
import { constants } from 'node:fs';
import { dirname } from 'node:path';
import { closeFile, syncDirectory } from './durability.ts';
import type { FileSystem } from './file-system.ts';

const { O_ACCMODE, O_CREAT, O_DSYNC, O_RDONLY, O_TRUNC, O_WRONLY } = { O_ACCMODE: 3, ...constants };
const WHOLE_FILE = O_WRONLY | O_CREAT | O_TRUNC | O_DSYNC;

const synchronous = (flags: number): number => ((flags & O_ACCMODE) === O_RDONLY ? flags : flags | O_DSYNC);

export function onServer(files: FileSystem): FileSystem {
  return {
    ...files,
    openSync: (path, flags, mode) => files.openSync(path, synchronous(flags), mode),
    writeFileSync: (path, data, { mode }) => files.writeFileSync(path, data, { mode, flag: WHOLE_FILE }),
    // This renames a new log. Some of its files are empty, so no write has made their directory entries durable.
    renameSync: (from, to) => {
      syncNow(files, from);
      files.renameSync(from, to);
      syncNow(files, dirname(to));
    },
    open: (path, flags, mode, done) => files.open(path, synchronous(flags), mode, done),
    ftruncate: (fd, length, done) => {
      files.ftruncate(fd, length, (error) => (error === null ? files.fdatasync(fd, done) : done(error)));
    },
    promises: {
      ...files.promises,
      rename: async (from, to) => {
        await files.promises.rename(from, to);
        await syncDirectory(files, dirname(to));
      },
      writeFile: (path, data, { mode }) => files.promises.writeFile(path, data, { mode, flag: WHOLE_FILE }),
    },
    // A constant for all hosts, which differs from the id of any local mount.
    mountOf: () => 'shared',
    syncfs: async () => undefined,
  };
}

export function syncNow(files: FileSystem, path: string): void {
  const fd = files.openSync(path, O_RDONLY);
  try {
    files.fdatasyncSync(fd);
  } finally {
    void closeFile(files, fd);
  }
}
