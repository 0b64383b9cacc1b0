/**
 * Keeps the processes of this node's named writers for its next data process, also those of removed volumes. The file
 * needs no sync, because no process outlives its host. Without it, the processes are unknown.
 *
 * A copy beside the host's common socket outlasts the node's directory. A reinstalled node learns from it which guests
 * still run on volumes of the lost cluster.
 */
import { readFileSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { isSystemError, type Log, type VolumeId } from '../../base/index.ts';
import type { WriterProcess } from './awaited-writers.ts';

const FORMAT_VERSION = 1;
const FILE = 'writers.json';

/** Stands for any volume of another cluster. Real ids start at 1. */
export const FOREIGN_VOLUME = 0 as VolumeId;

const schema = z.object({
  formatVersion: z.literal(FORMAT_VERSION),
  bootId: z.string(),
  clusterId: z.string(),
  writers: z.array(z.object({ id: z.int(), name: z.string(), pid: z.int().positive().nullable() })),
});

export interface WriterPids {
  /** Must precede the first write. */
  read(): readonly WriterProcess[];
  /** Never rejects. Calls must not overlap. */
  write(writers: readonly WriterProcess[]): Promise<void>;
}

export interface WriterPidsOptions {
  /** The node's own directory. */
  readonly directory: string;
  /** Returns the directory of the common socket, or null unless that socket leads to this node. */
  readonly hostDirectory: () => string | null;
  readonly bootId: string;
  readonly clusterId: string;
  readonly log: Log;
}

export class WriterPidFiles implements WriterPids {
  private readonly options: WriterPidsOptions;
  private directories: string[] = [];

  constructor(options: WriterPidsOptions) {
    this.options = options;
  }

  read(): WriterProcess[] {
    const { directory, hostDirectory, clusterId } = this.options;
    this.directories = [directory, hostDirectory() ?? []].flat();
    const [own, copy] = this.directories.map((each) => this.load(join(each, FILE)));
    const writers = own?.clusterId === clusterId ? (own.writers as WriterProcess[]) : [];
    if (!copy || copy.clusterId === clusterId) return writers;
    return [...writers, ...copy.writers.map((writer) => ({ ...writer, id: FOREIGN_VOLUME }))];
  }

  async write(writers: readonly WriterProcess[]): Promise<void> {
    const { bootId, clusterId } = this.options;
    const content = JSON.stringify({ formatVersion: FORMAT_VERSION, bootId, clusterId, writers });
    // The node's own file goes first: until then, only the copy has the writers of another cluster.
    for (const directory of this.directories) await this.save(join(directory, FILE), content);
  }

  private load(path: string): z.infer<typeof schema> | null {
    const { bootId, log } = this.options;
    try {
      const saved = schema.parse(JSON.parse(readFileSync(path, 'utf8')));
      return saved.bootId === bootId ? saved : null;
    } catch (error) {
      if (!isSystemError(error, 'ENOENT')) log.info({ error: String(error) }, 'cannot read the pids of NBD clients');
      return null;
    }
  }

  private async save(path: string, content: string): Promise<void> {
    try {
      await rm(`${path}.new`, { force: true });
      await writeFile(`${path}.new`, content, { flag: 'wx', mode: 0o600 });
      await rename(`${path}.new`, path);
    } catch (error) {
      this.options.log.warn({ error: String(error) }, 'cannot save the pids of NBD clients');
      // An outdated file would make a running guest look stopped.
      await rm(path, { force: true }).catch(() => {
        // The warning has named the cause.
      });
    }
  }
}
