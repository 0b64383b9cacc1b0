/** Block objects that are written once, as a whole, and are durable when that is answered. */
import { constants } from 'node:fs';
import { dirname } from 'node:path';
import { ArchipelagoError, forEachBounded, type Generation, isPageAligned, SharedRounds } from '../../base/index.ts';
import { objectExists } from '../answers.ts';
import { closeFile, openFile, syncDirectory } from './durability.ts';
import { BLOCKS, objectPath, unfinishedPath } from './layout.ts';
import type { FileStoreParts } from './parts.ts';
import { writeAll } from './transfer.ts';

const MOST_LASTING = 64;
/** Each write is durable when it is answered, which saves a sync behind it. */
const NEW = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_DSYNC;
const DIRECT = constants.O_WRONLY | constants.O_DSYNC | constants.O_DIRECT;

export class WholeBlocks {
  private readonly parts: FileStoreParts;
  /** Those that got entries since the last round. */
  private directories = new Set<string>();
  /** Directories that are durable themselves. Collection takes none away to which more may come. */
  private readonly lasting = new Set<string>();
  private readonly rounds = new SharedRounds(() => this.syncDirectories());

  constructor(parts: FileStoreParts) {
    this.parts = parts;
  }

  async write(generation: Generation, index: number, bytes: Uint8Array): Promise<void> {
    const { directory, dataFiles: files } = this.parts;
    const path = objectPath(directory, generation, index);
    const parent = dirname(path);
    const unfinished = unfinishedPath(path);
    try {
      // Whoever has this name for the unfinished file is alone, so nobody else can take the other one.
      const fd = await this.make(unfinished);
      try {
        const [isTaken] = await Promise.all([this.isThere(path), this.fill(unfinished, fd, bytes)]);
        if (isTaken) throw objectExists(generation, index);
        await files.promises.rename(unfinished, path);
      } catch (error) {
        await files.promises.rm(unfinished, { force: true });
        throw error;
      }
      this.directories.add(parent);
      if (!this.lasting.has(parent)) this.directories.add(`${directory}/${BLOCKS}`);
      await this.rounds.run();
      if (this.lasting.size >= MOST_LASTING) this.lasting.clear();
      this.lasting.add(parent);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EEXIST') throw objectExists(generation, index);
      throw ArchipelagoError.from(error, `writing ${path}`);
    }
  }

  private async make(path: string): Promise<number> {
    const { dataFiles: files } = this.parts;
    try {
      return await openFile(files, path, NEW);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      await files.promises.mkdir(dirname(path), { recursive: true, mode: 0o700 });
      this.lasting.delete(dirname(path));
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
   * Past the page cache, where a large upload would push out what guests read, and cost a copy. False where memory or
   * file system do not allow it.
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
      if ((error as NodeJS.ErrnoException).code === 'EINVAL') return false;
      throw error;
    } finally {
      if (fd !== null) await closeFile(files, fd);
    }
  }

  /** Opens it, since that is what fails at the least cost. */
  private async isThere(path: string): Promise<boolean> {
    const { files } = this.parts;
    try {
      await closeFile(files, await openFile(files, path, constants.O_RDONLY));
      return true;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
      throw error;
    }
  }

  private async syncDirectories(): Promise<void> {
    const { files, syncParallelism } = this.parts;
    const { directories } = this;
    this.directories = new Set();
    await forEachBounded(directories, syncParallelism, (path) => syncDirectory(files, path));
  }
}
