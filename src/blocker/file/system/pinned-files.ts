/** File system calls for a pinned store directory. Callers and errors use its ordinary paths. */
import { isSystemError, type Pin, type PinnedDirectory, pinnedPath, withUnpinnedPaths } from '../../../base/index.ts';
import type { FileSystem } from './file-system.ts';

/** If two hosts create a directory at once, GlusterFS may report EEXIST to both, and leave no directory. */
const MKDIR_ATTEMPTS = 3;

/**
 * The calls reach the directory that was opened, also while it is displaced. A recursive mkdir accepts an existing
 * directory, but creates no parent: a missing one is damage, which an empty one would hide.
 */
export function pinnedFiles(files: FileSystem, pin: Pin | undefined): FileSystem {
  if (pin === undefined) return files;
  const at = (path: string) => pinnedPath(pin, path);
  const rethrow = (error: unknown): never => {
    throw withUnpinnedPaths(pin, error);
  };
  const now =
    <Rest extends unknown[], Result>(call: (path: string, ...rest: Rest) => Result) =>
    (path: string, ...rest: Rest): Result => {
      try {
        return call(at(path), ...rest);
      } catch (error) {
        return rethrow(error);
      }
    };
  const later =
    <Rest extends unknown[], Result>(call: (path: string, ...rest: Rest) => Promise<Result>) =>
    (path: string, ...rest: Rest): Promise<Result> =>
      call(at(path), ...rest).catch(rethrow);
  const { promises } = files;
  return {
    ...files,
    openSync: now(files.openSync),
    mkdirSync(path, { recursive, mode }) {
      for (let attempt = 0; attempt < MKDIR_ATTEMPTS; attempt++) {
        try {
          return files.mkdirSync(at(path), { mode });
        } catch (error) {
          if (!(recursive && isSystemError(error, 'EEXIST'))) rethrow(error);
        }
      }
    },
    readdirSync: now(files.readdirSync),
    readFileSync: now(files.readFileSync),
    writeFileSync: now(files.writeFileSync),
    linkSync: now((from, to) => files.linkSync(from, at(to))),
    renameSync: now((from, to) => files.renameSync(from, at(to))),
    rmSync: now(files.rmSync),
    rmdirSync: now(files.rmdirSync),
    unlinkSync: now(files.unlinkSync),
    open: (path, flags, mode, done) =>
      files.open(at(path), flags, mode, (error, fd) => done(withUnpinnedPaths(pin, error), fd)),
    unlink: (path, done) => files.unlink(at(path), (error) => done(withUnpinnedPaths(pin, error))),
    promises: {
      copyFile: later((from, to, mode) => promises.copyFile(from, at(to), mode)),
      link: later((from, to) => promises.link(from, at(to))),
      async mkdir(path, { recursive, mode }) {
        for (let attempt = 0; attempt < MKDIR_ATTEMPTS; attempt++) {
          try {
            await promises.mkdir(at(path), { mode });
            return path;
          } catch (error) {
            if (!(recursive && isSystemError(error, 'EEXIST'))) rethrow(error);
          }
        }
        return undefined;
      },
      mkdtemp: later(promises.mkdtemp),
      opendir: later(promises.opendir),
      readFile: later(promises.readFile),
      readdir: later(promises.readdir),
      rename: later((from, to) => promises.rename(from, at(to))),
      rm: later(promises.rm),
      rmdir: later(promises.rmdir),
      stat: later(promises.stat),
      statfs: later(promises.statfs),
      unlink: later(promises.unlink),
      writeFile: later(promises.writeFile),
    },
    mountOf: now(files.mountOf),
    syncfs: later((path, marker, fd?: number) => files.syncfs(path, at(marker), fd)),
  };
}

/**
 * Writes and syncs complete only while the directory is in place. Synchronous writes cannot wait, so their callers must
 * check `isInPlace`.
 */
export function completingInPlace(files: FileSystem, directory: PinnedDirectory | undefined): FileSystem {
  if (directory === undefined) return files;
  const held =
    (done: (error: NodeJS.ErrnoException | null, count: number) => void) =>
    (error: NodeJS.ErrnoException | null, count = 0) => {
      if (error !== null || directory.isInPlace()) done(error, count);
      else void directory.whenInPlace().then(() => done(null, count));
    };
  return {
    ...files,
    write: (fd, data, offset, length, position, done) => files.write(fd, data, offset, length, position, held(done)),
    ftruncate: (fd, length, done) => files.ftruncate(fd, length, held(done)),
    fdatasync: (fd, done) => files.fdatasync(fd, held(done)),
    fsync: (fd, done) => files.fsync(fd, held(done)),
  };
}
