/**
 * The files of the reserve, `reserve/<number>`. They hold random bytes, which no file system can compress. The number
 * determines the size, so a listing gives the total. The first pieces are small and numerous, because each also
 * reserves an inode.
 */
import { readdirSync, unlinkSync } from 'node:fs';
import { readdir, unlink } from 'node:fs/promises';
import { isSystemError } from '../../../base/index.ts';
import { RESERVE } from '../layout.ts';

export function pieceBytes(number: number): number {
  if (number < 128) return 32 << 10;
  return number < 256 ? 256 << 10 : 4 << 20;
}

/** Returns how many pieces, counted from 0, hold at least `bytes`. */
export function piecesFor(bytes: number): number {
  let count = 0;
  for (let left = bytes; left > 0; count++) left -= pieceBytes(count);
  return count;
}

export function piecePath(directory: string, number: number): string {
  return `${directory}/${RESERVE}/${number}`;
}

export function piecesAmong(names: readonly string[]): number[] {
  return names.filter((name) => /^(0|[1-9]\d*)$/.test(name)).map(Number);
}

/**
 * Deletes the last piece, unless its number is below `keep`. Returns false if there is none. Synchronous, because
 * takeovers are.
 */
export function releasePiece(directory: string, keep: number): boolean {
  try {
    const last = Math.max(-1, ...piecesAmong(readdirSync(`${directory}/${RESERVE}`)));
    if (last < keep) return false;
    unlinkSync(piecePath(directory, last));
    return true;
  } catch (error) {
    return isReleasedByAnother(error);
  }
}

export async function releasePieceLater(directory: string, keep: number): Promise<boolean> {
  try {
    const last = Math.max(-1, ...piecesAmong(await readdir(`${directory}/${RESERVE}`)));
    if (last < keep) return false;
    await unlink(piecePath(directory, last));
    return true;
  } catch (error) {
    return isReleasedByAnother(error);
  }
}

/** True if only the piece is missing. After any other error, the caller reports its own lack of space. */
function isReleasedByAnother(error: unknown): boolean {
  return isSystemError(error, 'ENOENT') && (error as NodeJS.ErrnoException).syscall === 'unlink';
}
