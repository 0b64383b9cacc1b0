/** Writes the map pages of one owner. */
import { constants } from 'node:fs';
import { dirname } from 'node:path';
import { ArchipelagoError, type Generation, isSystemError } from '../../base/index.ts';
import type { FileStoreParts } from './parts.ts';
import { closeFile, openFile } from './system/durability.ts';
import { writeAll, writeWholeSync } from './system/transfer.ts';

/** The number of pages per sync that are written synchronously. */
const PAGES_AT_ONCE = 8;
const NEW_PAGE = constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC;

/** Both methods return the open descriptor: the next sync receives all write-back errors only if it stays open. */
export class PageWrites {
  private readonly parts: FileStoreParts;
  /** The generation whose page directory is known to exist. */
  private pagesOf: Generation | null = null;

  constructor(parts: FileStoreParts) {
    this.parts = parts;
  }

  /**
   * Writes a page synchronously, or returns null. The first pages of a sync bypass libuv's thread pool in a process
   * that may block. A large checkpoint is not urgent.
   */
  writeNow(generation: Generation, path: string, bytes: Uint8Array, unsyncedPages: number): number | null {
    const { clock, pageFiles: files, mayBlock, backoff } = this.parts;
    const startedMs = clock.nowMs();
    if (!mayBlock || unsyncedPages >= PAGES_AT_ONCE || backoff.isSlow(startedMs)) return null;
    let fd: number | null = null;
    try {
      if (this.pagesOf !== generation) files.mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      this.pagesOf = generation;
      fd = files.openSync(path, NEW_PAGE, 0o600);
      writeWholeSync(files, fd, bytes, bytes.byteLength, 0);
    } catch {
      // The asynchronous path retries and reports the error.
      if (fd !== null) void closeFile(files, fd);
      return null;
    }
    backoff.took(startedMs, clock.nowMs());
    return fd;
  }

  async write(path: string, bytes: Uint8Array): Promise<number> {
    const { pageFiles: files } = this.parts;
    let fd: number | null = null;
    try {
      fd = await openFile(files, path, NEW_PAGE).catch(async (error: NodeJS.ErrnoException) => {
        if (!isSystemError(error, 'ENOENT')) throw error;
        await files.promises.mkdir(dirname(path), { recursive: true, mode: 0o700 });
        return openFile(files, path, NEW_PAGE);
      });
      await writeAll(files, fd, bytes, 0);
      return fd;
    } catch (error) {
      if (fd !== null) await closeFile(files, fd);
      throw ArchipelagoError.from(error, `writing ${path}`);
    }
  }
}
