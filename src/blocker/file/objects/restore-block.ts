/**
 * Restores a damaged block object in place. A renamed copy would not reach the descriptors of a node that is cut off,
 * and would make those of other NFS clients stale.
 */
import { constants } from 'node:fs';
import { dirname } from 'node:path';
import { ArchipelagoError, isSystemError } from '../../../base/index.ts';
import { dataRanges } from '../../ranges.ts';
import type { ObjectName } from '../../store.ts';
import { objectPath, unfinishedPath } from '../layout.ts';
import { closeFile, openFile, syncData, syncDirectory } from '../system/durability.ts';
import type { FileSystem } from '../system/file-system.ts';
import { truncateFile, writeAll, writeRanges, zeroData } from '../system/transfer.ts';

export async function restoreBlock(files: FileSystem, directory: string, name: ObjectName, bytes: Uint8Array) {
  const path = objectPath(directory, name.generation, name.index);
  try {
    await overwrite(files, path, constants.O_RDWR, bytes).catch((error: unknown) => {
      if (!isSystemError(error, 'ENOENT')) throw error;
      return recreate(files, path, bytes);
    });
    // An earlier attempt may have created the entries without syncing them.
    await syncDirectory(files, dirname(path));
    await syncDirectory(files, dirname(dirname(path)));
  } catch (error) {
    throw ArchipelagoError.from(error, `restoring ${path}`);
  }
}

/** Holes stay where `bytes` has zeros. The size is set first, which prevents padding (`padding.ts`). */
async function overwrite(files: FileSystem, path: string, flags: number, bytes: Uint8Array): Promise<void> {
  const fd = await openFile(files, path, flags);
  try {
    await truncateFile(files, fd, bytes.byteLength);
    const ranges = dataRanges(bytes);
    await writeRanges(files, fd, ranges);
    let end = 0;
    for (const range of ranges) {
      await clear(files, fd, end, range.offset);
      end = range.offset + range.bytes.byteLength;
    }
    await clear(files, fd, end, bytes.byteLength);
    await syncData(files, fd);
  } finally {
    await closeFile(files, fd);
  }
}

async function clear(files: FileSystem, fd: number, start: number, end: number): Promise<void> {
  const error = await new Promise((resolve) => zeroData(files, fd, start, end, resolve));
  // The damage may be an unreadable sector, which only a write repairs.
  if (error !== null) await writeAll(files, fd, new Uint8Array(end - start), start);
}

/** The file gets its name only when it is complete, because the rest of a short file would read as zeros. */
async function recreate(files: FileSystem, path: string, bytes: Uint8Array): Promise<void> {
  const unfinished = unfinishedPath(path);
  await files.promises.mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await overwrite(files, unfinished, constants.O_RDWR | constants.O_CREAT, bytes);
  // A concurrent call may have finished first. A rename could replace its result with the file of a third one.
  await files.promises.link(unfinished, path).catch((error: unknown) => {
    if (!isSystemError(error, 'EEXIST', 'ENOENT')) throw error;
    return overwrite(files, path, constants.O_RDWR, bytes);
  });
  await files.promises.rm(unfinished, { force: true });
}
