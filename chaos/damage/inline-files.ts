/**
 * The real file system, without libuv's thread pool and without syncs. Calls then end in a fixed order, and cost a
 * fraction. No sync is missed, because this host never loses its page cache.
 */
import fs from 'node:fs';
import { type FileSystem, systemFiles } from '../../src/blocker/file/system/file-system.ts';

/** Calls back after the caller has returned. */
function callBack<Result>(
  done: (error: NodeJS.ErrnoException | null, result: Result) => void,
  call: () => Result,
): void {
  new Promise<Result>((resolve) => resolve(call())).then(
    (result) => done(null, result),
    (error: NodeJS.ErrnoException) => done(error, undefined as Result),
  );
}

export const inlineFiles: FileSystem = {
  ...systemFiles,
  open: (path, flags, mode, done) => callBack(done, () => fs.openSync(path, flags, mode)),
  close: (fd, done) => callBack(done, () => fs.closeSync(fd)),
  read: (fd, into, offset, length, position, done) =>
    callBack(done, () => fs.readSync(fd, into, offset, length, position)),
  write: (fd, data, offset, length, position, done) =>
    callBack(done, () => fs.writeSync(fd, data, offset, length, position)),
  fsync: (_fd, done) => callBack(done, () => undefined),
  fdatasync: (_fd, done) => callBack(done, () => undefined),
  syncfs: async (_path, note) => fs.rmSync(note, { force: true }),
  promises: {
    ...systemFiles.promises,
    copyFile: async (from, to, mode) => fs.copyFileSync(from, to, mode),
    mkdir: async (path, options) => fs.mkdirSync(path, options),
    opendir: async (path) => entriesOf(fs.readdirSync(path)),
    readFile: async (path) => fs.readFileSync(path),
    readdir: async (path) => fs.readdirSync(path),
    rename: async (from, to) => fs.renameSync(from, to),
    rm: async (path, options) => fs.rmSync(path, options),
    rmdir: async (path) => fs.rmdirSync(path),
    stat: async (path) => fs.statSync(path),
    unlink: async (path) => fs.unlinkSync(path),
    writeFile: async (path, data, options) => systemFiles.writeFileSync(path, data, options),
  },
};

async function* entriesOf(names: readonly string[]): AsyncGenerator<{ name: string }> {
  for (const name of names) yield { name };
}
