/** The small reads, writes and syncs of a process whose event loop must never wait for the disk. */
import type { Log } from '../../base/index.ts';
import type { FileStoreParts } from './parts.ts';
import { NativeReads } from './reads/native-reads.ts';
import { findReadHelper } from './reads/read-helper.ts';
import type { SmallReads } from './reads/small-reads.ts';
import { withSyncThread } from './sync/sync-thread.ts';
import { type FileSystem, systemFiles } from './system/file-system.ts';
import { type TransferDone, writeWhole } from './system/transfer.ts';
import { WriteThread } from './write-thread.ts';

/** What is absent runs in libuv's thread pool. */
export interface SmallTransfers {
  /** Replaces `systemFiles`, below the pin and the reserve. */
  readonly localFiles?: FileSystem;
  readonly smallReads?: SmallReads;
  readonly writeThread?: WriteThread;
}

/** Returns what the installation in `directory` has. Call it once, on the main thread. */
export function openSmallTransfers(directory: string, log: Log): SmallTransfers {
  const helper = findReadHelper(directory, log);
  if (helper === null) return {};
  const writeThread = new WriteThread(helper);
  return {
    localFiles: withSyncThread(systemFiles, helper),
    smallReads: new NativeReads(helper, systemFiles, log),
    ...(writeThread.status === 0 && { writeThread }),
  };
}

/**
 * Like `writeWhole`. A write that the thread does not complete is repeated through `files`, which use the reserve, wait
 * for a displaced directory, and produce the error.
 */
export function writeSoon(
  { writeThread, smallBytes, pin }: FileStoreParts,
  files: FileSystem,
  fd: number,
  data: Uint8Array,
  position: number,
  done: TransferDone,
): void {
  const written = (isWritten: boolean) => {
    if (isWritten && pin?.isInPlace() !== false) done(null);
    else writeWhole(files, fd, data, position, done);
  };
  if (data.byteLength > smallBytes || !writeThread?.tryWrite(fd, data, position, written)) written(false);
}
