/** The ways to open the file of a block object. Those named `Later` make no synchronous call. */
import { constants } from 'node:fs';
import { dirname } from 'node:path';
import { isSystemError } from '../../../base/index.ts';
import { closeAll } from '../sync/pending-sync.ts';
import { openFile } from '../system/durability.ts';
import { sizeOf } from '../system/transfer.ts';
import type { ObjectFile } from './object-file.ts';

const NEW_FILE = constants.O_RDWR | constants.O_CREAT | constants.O_EXCL;
const NEW_DIRECTORY = { recursive: true, mode: 0o700 };

/** Creates the file, and its directory if necessary. Throws system errors. */
export function createFile({ owner, path }: ObjectFile): number {
  const { dataFiles } = owner.parts;
  try {
    return dataFiles.openSync(path, NEW_FILE, 0o600);
  } catch (error) {
    if (!isSystemError(error, 'ENOENT')) throw error;
    owner.creatingDirectory?.();
    dataFiles.mkdirSync(dirname(path), NEW_DIRECTORY);
    return dataFiles.openSync(path, NEW_FILE, 0o600);
  }
}

export async function createFileLater({ owner, path }: ObjectFile): Promise<number> {
  const { dataFiles } = owner.parts;
  try {
    return await openFile(dataFiles, path, NEW_FILE);
  } catch (error) {
    if (!isSystemError(error, 'ENOENT')) throw error;
    owner.creatingDirectory?.();
    await dataFiles.promises.mkdir(dirname(path), NEW_DIRECTORY);
    return openFile(dataFiles, path, NEW_FILE);
  }
}

/** Opens the file, and then checks for a later owner. */
export async function openFileLater({ owner, path }: ObjectFile): Promise<{ fd: number; sizeBytes: number }> {
  const { files } = owner.parts;
  const fd = await openFile(files, path, owner.openFlags).catch(async (error: unknown) => {
    // The name may be missing while a later owner fences the object.
    throw (isSystemError(error, 'ENOENT') && (await owner.superseded())) || error;
  });
  try {
    const [size] = await Promise.allSettled([sizeOf(files, fd)]);
    // A later owner's fence also explains a failure to read the size.
    const refusal = await owner.superseded();
    if (refusal !== null) throw refusal;
    if (size.status === 'rejected') throw size.reason;
    return { fd, sizeBytes: size.value };
  } catch (error) {
    closeAll(files, [fd]);
    throw error;
  }
}

/** Opens a file whose inode is probably in memory. Returns null if that might block, or if it fails. */
export function reopenFile(file: ObjectFile): number | null {
  const { files, clock, backoff, mayBlock } = file.owner.parts;
  if (!mayBlock) return null;
  const startedMs = clock.nowMs();
  if (backoff.isSlow(startedMs)) return null;
  let fd: number;
  try {
    fd = files.openSync(file.path, file.owner.openFlags);
  } catch {
    // The asynchronous path retries and reports the error.
    return null;
  }
  backoff.took(startedMs, clock.nowMs());
  return fd;
}
