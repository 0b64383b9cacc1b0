/**
 * Keeps the processes of this node's named writers for its next data process, also those of removed volumes. The file
 * needs no sync, because no process outlives its host. Without it, the processes are unknown.
 */
import { readFileSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { isSystemError, type Log } from '../../base/index.ts';
import type { WriterProcess } from './awaited-writers.ts';

const FORMAT_VERSION = 1;

const schema = z.object({
  formatVersion: z.literal(FORMAT_VERSION),
  scope: z.string(),
  writers: z.array(z.object({ id: z.int(), name: z.string(), pid: z.int().positive().nullable() })),
});

export interface WriterPids {
  read(): readonly WriterProcess[];
  /** Never rejects. Calls must not overlap. */
  write(writers: readonly WriterProcess[]): Promise<void>;
}

/** `scope` identifies the boot and the cluster, outside which pids and volume ids have another meaning. */
export function writerPidsIn(directory: string, scope: string, log: Log): WriterPids {
  const path = join(directory, 'writers.json');
  return {
    read() {
      try {
        const saved = schema.parse(JSON.parse(readFileSync(path, 'utf8')));
        return saved.scope === scope ? (saved.writers as WriterProcess[]) : [];
      } catch (error) {
        if (!isSystemError(error, 'ENOENT')) log.info({ error: String(error) }, 'cannot read the pids of NBD clients');
        return [];
      }
    },
    async write(writers) {
      try {
        await writeFile(`${path}.new`, JSON.stringify({ formatVersion: FORMAT_VERSION, scope, writers }));
        await rename(`${path}.new`, path);
      } catch (error) {
        log.warn({ error: String(error) }, 'cannot save the pids of NBD clients');
        // An outdated file would make a running guest look stopped.
        await rm(path, { force: true }).catch(() => {
          // The warning has named the cause.
        });
      }
    },
  };
}
