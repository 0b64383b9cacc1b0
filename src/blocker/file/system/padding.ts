/**
 * XFS allocates at least 64 KiB for a buffered write that extends a file. Once a later write extends the file further,
 * that padding stays allocated for good. A write within the file's size gets none.
 */
import type { FileSystem } from './file-system.ts';

const XFS_SUPER_MAGIC = 0x5846_5342;
const PADDING_BYTES = 65_536;

export async function padsFiles(files: FileSystem, directory: string): Promise<boolean> {
  return (await files.promises.statfs(directory)).type === XFS_SUPER_MAGIC;
}

/** Returns true if a write is small and far beyond the end of its file. Its padding would likely stay unused. */
export function isScattered(offset: number, length: number, sizeBytes: number): boolean {
  return length < PADDING_BYTES && offset - sizeBytes >= PADDING_BYTES;
}
