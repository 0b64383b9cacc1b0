/**
 * Fences an object on a file system, which has no conditional writes: the owner makes a private copy and renames it
 * over the object. A process that has the old file open keeps writing to that inode, which is never read again. In the
 * cases below B is fencing, and A is an earlier owner that may be paused at any point:
 *
 * - A opened the file before B's rename, so it has the old inode. A write that lands before the copy has read that
 *   range is included in the copy, which is allowed for an unacknowledged write. A later write is discarded.
 * - A opens the path after the rename and gets the copy. B's log, under B's epoch, existed before B fenced anything. A
 *   checks for such a log after every open, finds it, and closes the file unused (`ObjectOwner.superseded`).
 * - A creates an object with O_EXCL. The name was free, so B's map does not refer to it. A uses a generation under
 *   which B no longer names objects, so the object is an orphan.
 * - A removes an object. The record that drops the map entry was in A's journal, and A's lease was checked after that.
 *   If B's takeover read the record, B's map does not refer to the object. If it did not, the takeover preceded the
 *   record, so the lease had expired and A does not reach the removal. A checks for a later log anyway.
 * - A is itself fencing, and would rename its older copy over B's. Each owner makes its copies in a directory inside
 *   its log, which it creates before its takeover completes and never recreates. B's takeover empties and removes that
 *   directory before B fences anything. A's rename either happens before that, so that B copies its result, or fails
 *   because its source is gone, and A cannot create a new copy there. An owner that has drained and handed over fences
 *   nothing more, so its empty directory stays until its log is removed.
 *
 * Both the copy and B's log are durable before the rename. Otherwise a power failure could leave A's log as the newest
 * one together with B's copy, which lacks the data that A, unaware of the takeover, has written and synced since. The
 * rename itself becomes durable with the next sync. Until then a power failure may bring back the old file. That is
 * safe: no data has been promised durable since the copy, and every process that had the old file open is dead by then.
 */
import { constants } from 'node:fs';
import { ArchipelagoError, isSystemError } from '../../../base/index.ts';
import { dataRanges } from '../../ranges.ts';
import type { FileStoreParts } from '../parts.ts';
import { closeFile, openFile, syncData } from '../system/durability.ts';
import type { FileSystem } from '../system/file-system.ts';
import { sizeOf, statFile, truncateFile, writeRanges } from '../system/transfer.ts';

/** The size of each read. */
const PIECE_BYTES = 1 << 20;
/** In a file without holes, shorter runs of zeros are copied: skipping each would cost another write. */
const DENSE_GRAIN_BYTES = 65_536;

export interface Copy {
  /** Open for reading and writing. */
  readonly fd: number;
  readonly sizeBytes: number;
}

/**
 * Copies `path` to `temporary`, syncs the copy, and renames it over `path` once `mayBeReplaced` has resolved. After an
 * error `path` is unchanged, except in a shared directory: there the caller must keep no descriptor of the old file.
 */
export async function replaceByCopy(
  parts: FileStoreParts,
  path: string,
  temporary: string,
  mayBeReplaced: () => Promise<void>,
): Promise<Copy> {
  const { fenceFiles: files } = parts;
  let fd: number | null = null;
  try {
    fd = await openCopy(parts, path, temporary);
    await syncData(files, fd);
    const size = parts.mayBlock ? files.fstatSync(fd).size : await sizeOf(files, fd);
    await mayBeReplaced();
    await files.promises.rename(temporary, path);
    return { fd, sizeBytes: size };
  } catch (error) {
    if (fd !== null) await closeFile(files, fd);
    await files.promises.unlink(temporary).catch(() => {
      // The file was never created, or was removed with its log. Otherwise the next attempt overwrites it.
    });
    throw error;
  }
}

export async function openCopy(parts: FileStoreParts, path: string, temporary: string): Promise<number> {
  const { fenceFiles: files } = parts;
  if (parts.features.sharesExtents) {
    try {
      await files.promises.copyFile(path, temporary, constants.COPYFILE_FICLONE_FORCE);
      return await openFile(files, temporary, constants.O_RDWR);
    } catch (error) {
      // These say nothing about the file system's support for clones.
      const isFull = ArchipelagoError.from(error, path).code === 'no-space';
      if (isFull || isSystemError(error, 'ENOENT', 'EIO', 'EMFILE', 'ENFILE')) throw error;
      parts.features.sharesExtents = false;
    }
  }
  const from = await openFile(files, path, constants.O_RDONLY);
  try {
    const to = await openFile(files, temporary, constants.O_RDWR | constants.O_CREAT | constants.O_TRUNC);
    try {
      await copyData(files, from, to);
    } catch (error) {
      await closeFile(files, to);
      throw error;
    }
    return to;
  } finally {
    await closeFile(files, from);
  }
}

/**
 * Makes a sparse copy: zeros in the source, written or not, are skipped. Bytes beyond the end of an object read as
 * zeros.
 */
async function copyData(files: FileSystem, from: number, to: number): Promise<void> {
  const { size, blocks = 0 } = await statFile(files, from);
  const isSparse = blocks * 512 < size;
  // See `padding.ts`.
  if (isSparse) await truncateFile(files, to, size);
  const bytes = Buffer.allocUnsafeSlow(PIECE_BYTES);
  for (let position = 0; ; ) {
    const bytesRead = await readSome(files, from, bytes, position);
    if (bytesRead === 0) return;
    const ranges = dataRanges(bytes.subarray(0, bytesRead), isSparse ? undefined : DENSE_GRAIN_BYTES);
    await writeRanges(files, to, ranges, position);
    position += bytesRead;
  }
}

/** Resolves to 0 at the end of the file. */
function readSome(files: FileSystem, fd: number, into: Uint8Array, position: number): Promise<number> {
  return new Promise((resolve, reject) => {
    files.read(fd, into, 0, into.byteLength, position, (error, count) =>
      error === null ? resolve(count) : reject(error),
    );
  });
}
