/**
 * File system calls for NFS. Files that can change are opened with O_DIRECT, which needs no alignment there:
 *
 * - Each write receives its own result. Through the page cache, the kernel reports an error once per descriptor, so of
 *   several concurrent writes that exceed a quota, some can appear to succeed. A write can also consume the error of
 *   earlier ones, so that the next sync succeeds without them. That affects a single host too.
 * - From NFS 4.1, the client declines delegations. Another host could not replace or remove a file that is delegated
 *   to a lost host until the server's lease has expired.
 *
 * Immutable objects are read through the page cache.
 */
import fs from 'node:fs';
import { isSystemError } from '../../../base/index.ts';
import { type FileSystem, systemFiles } from './file-system.ts';

const { O_CREAT, O_DIRECT, O_RDONLY, O_RDWR, O_TRUNC, O_WRONLY } = fs.constants;
const NFS_SUPER_MAGIC = 0x6969;
const WHOLE_FILE = O_WRONLY | O_CREAT | O_TRUNC;
// Node also accepts numeric flags here, although its types omit them.
const READ_DIRECTLY = { flag: (O_RDONLY | O_DIRECT) as unknown as string };
const STALE_ATTEMPTS = 4;

/** Rejects with system errors. */
export async function isOnNfs(directory: string): Promise<boolean> {
  return (await fs.promises.statfs(directory)).type === NFS_SUPER_MAGIC;
}

const direct = (flags: number): number => ((flags & (O_WRONLY | O_RDWR)) === 0 ? flags : flags | O_DIRECT);

export const nfsFiles: FileSystem = {
  ...systemFiles,
  openSync: (path, flags, mode) => fs.openSync(path, direct(flags), mode),
  readdirSync: (path) => retryStaleSync(() => fs.readdirSync(path)),
  readFileSync: (path) => retryStaleSync(() => fs.readFileSync(path, READ_DIRECTLY)),
  writeFileSync: (path, data, { mode, flag = WHOLE_FILE }) =>
    systemFiles.writeFileSync(path, data, { mode, flag: direct(flag) }),
  open: (path, flags, mode, done) => fs.open(path, direct(flags), mode, done),
  promises: {
    ...systemFiles.promises,
    readdir: (path) => retryStale(() => fs.promises.readdir(path)),
    readFile: (path) => retryStale(() => fs.promises.readFile(path, READ_DIRECTLY)),
    writeFile: (path, data, { mode, flag = WHOLE_FILE }) =>
      fs.promises.writeFile(path, data, { mode, flag: direct(flag) }),
  },
};

/** A read fails with ESTALE if another host replaces or removes the file after the open. Only a retry shows which. */
function retryStaleSync<Result>(read: () => Result): Result {
  for (let attempt = 1; ; attempt++) {
    try {
      return read();
    } catch (error) {
      if (!isSystemError(error, 'ESTALE') || attempt === STALE_ATTEMPTS) throw error;
    }
  }
}

async function retryStale<Result>(read: () => Promise<Result>): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await read();
    } catch (error) {
      if (!isSystemError(error, 'ESTALE') || attempt === STALE_ATTEMPTS) throw error;
    }
  }
}
