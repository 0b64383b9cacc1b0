/**
 * The file system calls that the driver uses, under Node's names, so that a simulated disk can replace them. The
 * callback and synchronous variants are for paths where a promise costs too much, or that must not queue in libuv's
 * thread pool.
 */
import fs from 'node:fs';
import { type MkdirOptions, mkdir, mkdirSync } from './mkdir.ts';
import { mountOf } from './mount.ts';
import { runSyncfs } from './syncfs-command.ts';

type Done = (error: NodeJS.ErrnoException | null) => void;
type Transferred = (error: NodeJS.ErrnoException | null, count: number) => void;

export interface FileStatus {
  readonly size: number;
  /** The allocated space in units of 512 bytes, if the file system reports it. */
  readonly blocks?: number;
}

interface WriteOptions {
  readonly mode: number;
  /** The open flags. By default the file is created and truncated. */
  readonly flag?: number;
}

interface RemoveOptions {
  readonly recursive?: boolean;
  readonly force: true;
}

export interface FileSystem {
  openSync(path: string, flags: number, mode?: number): number;
  closeSync(fd: number): void;
  fstatSync(fd: number): { readonly size: number };
  readSync(fd: number, into: Uint8Array, offset: number, length: number, position: number): number;
  writeSync(fd: number, data: Uint8Array, offset: number, length: number, position: number): number;
  ftruncateSync(fd: number, length: number): void;
  fdatasyncSync(fd: number): void;
  mkdirSync(path: string, options: MkdirOptions): void;
  readdirSync(path: string): string[];
  readFileSync(path: string): Buffer;
  writeFileSync(path: string, data: string | Uint8Array, options: WriteOptions): void;
  linkSync(existing: string, path: string): void;
  renameSync(from: string, to: string): void;
  rmSync(path: string, options: RemoveOptions): void;
  rmdirSync(path: string): void;
  unlinkSync(path: string): void;

  open(
    path: string,
    flags: number,
    mode: number,
    done: (error: NodeJS.ErrnoException | null, fd: number) => void,
  ): void;
  close(fd: number, done: Done): void;
  fstat(fd: number, done: (error: NodeJS.ErrnoException | null, status: FileStatus) => void): void;
  read(fd: number, into: Uint8Array, offset: number, length: number, position: number, done: Transferred): void;
  write(fd: number, data: Uint8Array, offset: number, length: number, position: number, done: Transferred): void;
  ftruncate(fd: number, length: number, done: Done): void;
  unlink(path: string, done: Done): void;
  fdatasync(fd: number, done: Done): void;
  fsync(fd: number, done: Done): void;

  readonly promises: {
    copyFile(from: string, to: string, mode: number): Promise<void>;
    link(existing: string, path: string): Promise<void>;
    mkdir(path: string, options: MkdirOptions): Promise<string | undefined>;
    mkdtemp(prefix: string): Promise<string>;
    opendir(path: string, options: { readonly bufferSize: number }): Promise<AsyncIterable<{ readonly name: string }>>;
    readFile(path: string): Promise<Buffer>;
    readdir(path: string): Promise<string[]>;
    rename(from: string, to: string): Promise<void>;
    rm(path: string, options: RemoveOptions): Promise<void>;
    rmdir(path: string): Promise<void>;
    stat(path: string): Promise<{ readonly blocks: number; readonly size?: number }>;
    statfs(path: string): Promise<{
      readonly type?: number;
      readonly bsize: number;
      readonly blocks: number;
      readonly bfree: number;
      readonly bavail: number;
    }>;
    unlink(path: string): Promise<void>;
    writeFile(path: string, data: string | Uint8Array, options: WriteOptions): Promise<void>;
  };

  /** Identifies the mount of the file system that holds `path` (see `mount.ts`). Returns '' if that is unknown. */
  mountOf(path: string): string;
  /**
   * Makes durable everything that any process has written to the file system that holds `path`. It first creates the
   * file `marker` if that is missing, or rejects with `NoMarkerError`, and removes the file on success. It rejects with
   * `NotRunError` if a program cannot be started. A sync that has created its marker continues if this process dies.
   * Without `fd`, it reports the write-back errors that
   * no earlier call of any program has reported. With `fd`, a descriptor on the same file system, it also reports all
   * errors since that was opened or last used here, unless the host lacks the means (`syncfs-command.ts`).
   */
  syncfs(path: string, marker: string, fd?: number): Promise<void>;
}

export const systemFiles: FileSystem = {
  openSync: fs.openSync,
  closeSync: fs.closeSync,
  fstatSync: fs.fstatSync,
  readSync: fs.readSync,
  writeSync: fs.writeSync,
  ftruncateSync: fs.ftruncateSync,
  fdatasyncSync: fs.fdatasyncSync,
  mkdirSync,
  readdirSync: fs.readdirSync,
  readFileSync: fs.readFileSync,
  // Node also accepts numeric flags here, although its types omit them.
  writeFileSync: fs.writeFileSync as unknown as FileSystem['writeFileSync'],
  linkSync: fs.linkSync,
  renameSync: fs.renameSync,
  rmSync: fs.rmSync,
  rmdirSync: fs.rmdirSync,
  unlinkSync: fs.unlinkSync,
  open: fs.open,
  close: fs.close,
  fstat: fs.fstat,
  read: fs.read,
  write: fs.write,
  ftruncate: fs.ftruncate,
  unlink: fs.unlink,
  fdatasync: fs.fdatasync,
  fsync: fs.fsync,
  promises: { ...fs.promises, mkdir },
  mountOf,
  syncfs: runSyncfs,
};
