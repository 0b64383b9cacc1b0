/** Immutable block objects, which are written once, in full, and are durable when the write completes. */
import { constants } from 'node:fs';
import { dirname } from 'node:path';
import {
  ArchipelagoError,
  CoalescedRuns,
  forEachBounded,
  type Generation,
  isPageAligned,
  isSystemError,
} from '../../../base/index.ts';
import { objectExists } from '../../errors.ts';
import { BLOCKS, objectPath } from '../layout.ts';
import type { FileStoreParts } from '../parts.ts';
import { closeFile, openFile, syncDirectory } from '../system/durability.ts';
import { writeAll } from '../system/transfer.ts';

const MAX_DURABLE_DIRECTORIES = 64;
/** O_DSYNC makes each write durable on completion, which saves a separate sync. */
const NEW = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_DSYNC;
const DIRECT = constants.O_WRONLY | constants.O_DSYNC | constants.O_DIRECT;

export class WholeBlocks {
  private readonly parts: FileStoreParts;
  /** The directories with new entries since the last sync. */
  private directories = new Set<string>();
  /** The directories whose own entries are durable. GC never removes one that may still receive objects. */
  private readonly durableDirectories = new Set<string>();
  private readonly rounds = new CoalescedRuns(() => this.syncDirectories());

  constructor(parts: FileStoreParts) {
    this.parts = parts;
  }

  async write(generation: Generation, index: number, bytes: Uint8Array): Promise<void> {
    const { directory, dataFiles: files } = this.parts;
    const path = objectPath(directory, generation, index);
    const parent = dirname(path);
    try {
      // No record names the object before this call has resolved, so a crash may leave a part of it for GC.
      const fd = await this.create(path);
      const [filled, linked] = await Promise.allSettled([this.fill(path, fd, bytes), this.syncEntries(parent)]);
      if (filled.status === 'rejected') {
        await files.promises.rm(path, { force: true });
        throw filled.reason;
      }
      if (linked.status === 'rejected') throw linked.reason;
    } catch (error) {
      if (isSystemError(error, 'EEXIST')) throw objectExists(generation, index);
      throw ArchipelagoError.from(error, `writing ${path}`);
    }
  }

  private async create(path: string): Promise<number> {
    const { dataFiles: files } = this.parts;
    try {
      return await openFile(files, path, NEW);
    } catch (error) {
      if (!isSystemError(error, 'ENOENT')) throw error;
      await files.promises.mkdir(dirname(path), { recursive: true, mode: 0o700 });
      this.durableDirectories.delete(dirname(path));
      return openFile(files, path, NEW);
    }
  }

  private async fill(path: string, fd: number, bytes: Uint8Array): Promise<void> {
    const { dataFiles: files } = this.parts;
    try {
      if (!(await this.fillDirectly(path, bytes))) await writeAll(files, fd, bytes, 0);
    } finally {
      await closeFile(files, fd);
    }
  }

  /**
   * Writes with O_DIRECT: through the page cache, a large upload would cost a copy and evict the data that guests read.
   * Returns false if the buffer's alignment or the file system does not allow it.
   */
  private async fillDirectly(path: string, bytes: Uint8Array): Promise<boolean> {
    const { dataFiles: files, isShared } = this.parts;
    if (isShared || !isPageAligned(bytes)) return false;
    let fd: number | null = null;
    try {
      fd = await openFile(files, path, DIRECT);
      await writeAll(files, fd, bytes, 0);
      return true;
    } catch (error) {
      if (isSystemError(error, 'EINVAL')) return false;
      throw error;
    } finally {
      if (fd !== null) await closeFile(files, fd);
    }
  }

  /** Makes the new entries of a directory durable. Concurrent writes share the syncs. */
  private async syncEntries(parent: string): Promise<void> {
    this.directories.add(parent);
    if (!this.durableDirectories.has(parent)) this.directories.add(`${this.parts.directory}/${BLOCKS}`);
    await this.rounds.run();
    if (this.durableDirectories.size >= MAX_DURABLE_DIRECTORIES) this.durableDirectories.clear();
    this.durableDirectories.add(parent);
  }

  private async syncDirectories(): Promise<void> {
    const { files, syncParallelism } = this.parts;
    const { directories } = this;
    this.directories = new Set();
    const parallel = Math.min(directories.size, syncParallelism);
    await forEachBounded(directories, parallel, (path) => syncDirectory(files, path));
  }
}
