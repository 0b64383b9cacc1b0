/** File system calls that release a part of the reserve when they fail for lack of space, and then try again. */

import { isOutOfSpace } from '../../../base/index.ts';
import { storeFull } from '../../upload-gate.ts';
import type { FileSystem } from '../system/file-system.ts';
import type { Reserve, ReserveUse } from './reserve.ts';

/** With `isLater`, asynchronous calls also release asynchronously. */
export function filesFor(use: ReserveUse, files: FileSystem, reserve: Reserve | null, isLater: boolean): FileSystem {
  if (reserve === null) return usingReserve(files, () => false);
  return usingReserve(files, () => reserve.release(use), isLater ? () => reserve.releaseLater(use) : undefined);
}

/** `release` returns false when nothing is left to release; the call then fails with `no-space`. */
export function usingReserve(
  files: FileSystem,
  release: () => boolean,
  releaseLater = async () => release(),
): FileSystem {
  const retrySync =
    <Args extends unknown[], Result>(call: (...args: Args) => Result) =>
    (...args: Args): Result => {
      for (;;) {
        try {
          return call(...args);
        } catch (error) {
          if (!isOutOfSpace(error)) throw error;
          if (!release()) throw storeFull(error);
        }
      }
    };
  const retry =
    <Args extends unknown[], Result>(call: (...args: Args) => Promise<Result>) =>
    async (...args: Args): Promise<Result> => {
      for (;;) {
        try {
          return await call(...args);
        } catch (error) {
          if (!isOutOfSpace(error)) throw error;
          if (!(await releaseLater())) throw storeFull(error);
        }
      }
    };
  type Done = (error: NodeJS.ErrnoException | null, result: number) => void;
  const retryCallback = (call: (done: Done) => void, done: Done): void =>
    call((error, result) => {
      if (!isOutOfSpace(error)) done(error, result);
      else void releaseLater().then((freed) => (freed ? retryCallback(call, done) : done(storeFull(error), result)));
    });
  const { promises } = files;
  return {
    ...files,
    openSync: retrySync(files.openSync),
    writeSync: retrySync(files.writeSync),
    mkdirSync: retrySync(files.mkdirSync),
    writeFileSync: retrySync(files.writeFileSync),
    linkSync: retrySync(files.linkSync),
    renameSync: retrySync(files.renameSync),
    open: (path, flags, mode, done) => retryCallback((ended) => files.open(path, flags, mode, ended), done),
    write: (fd, data, offset, length, position, done) =>
      retryCallback((ended) => files.write(fd, data, offset, length, position, ended), done),
    promises: {
      ...promises,
      copyFile: retry(promises.copyFile),
      link: retry(promises.link),
      mkdir: retry(promises.mkdir),
      mkdtemp: retry(promises.mkdtemp),
      rename: retry(promises.rename),
      writeFile: retry(promises.writeFile),
    },
  };
}
