/**
 * The file calls for a directory that several hosts share: NFS, GlusterFS, a NAS. What a call has written is on the
 * server's disk when it is answered, so it counts whichever host goes on with it, and nothing is left in this host's
 * memory that its death could take along.
 *
 * Writes are synchronous by the way in which files are opened. The server's file system has to make a new file's name
 * durable with the first such write, as ext4 and XFS do. Renames and truncations are followed by a sync, since a later
 * write in place would not cover them.
 *
 * That all hosts see the same at the same time is the mount's business (`shared-probe.ts` looks whether it does that).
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
    // Of a new log, in which some files are empty: no write has made their names durable.
    renameSync: (from, to) => {
      syncNow(files, from);
      files.renameSync(from, to);
      syncNow(files, dirname(to));
    },
    ftruncateSync: (fd, length) => {
      files.ftruncateSync(fd, length);
      files.fdatasyncSync(fd);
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
    // The same for all hosts, and no mount of one host.
    mountOf: () => 'shared',
    syncfs: async () => undefined,
  };
}

function syncNow(files: FileSystem, path: string): void {
  const fd = files.openSync(path, O_RDONLY);
  try {
    files.fdatasyncSync(fd);
  } finally {
    void closeFile(files, fd);
  }
}
