/**
 * The store mark: how far a node's status record in the store has advanced, kept on the node's own disk. A store whose
 * record is behind the mark is an earlier copy.
 *
 * The mark follows the store's acknowledgements, so an outdated or lost mark only weakens the check. It has its own
 * file, because version 0.7.0 refuses further fields in `start.json`.
 */
import { constants, readFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { ArchipelagoError, crc32, pathExists } from '../../base/index.ts';
import type { StatusRecord } from './status-record.ts';

const FORMAT_VERSION = 1;
/** The file is overwritten in place, so it has a fixed length: one sector. */
const FILE_BYTES = 512;
const MAX_FAILED_WRITES = 16;

const schema = z.object({
  /** The start that the mark belongs to. A recovery or a start of an earlier version thereby voids it. */
  run: z.string(),
  /** The `writes` of that start's first record. */
  firstWrite: z.number(),
  /** The store's record has at least this many `writes`. */
  minWrites: z.number(),
  /** The latest writes with an unknown outcome. Each may still replace a newer record. */
  failedWrites: z.array(z.number()),
});
const storedSchema = schema.extend({ formatVersion: z.literal(FORMAT_VERSION) });

export type StoreMark = z.output<typeof schema>;

/** Returns the mark of a start that has found `foundWrites` in the store. */
export function firstMark(run: string, foundWrites: number): StoreMark {
  return { run, firstWrite: foundWrites + 1, minWrites: foundWrites, failedWrites: [] };
}

export function withFailedWrite(mark: StoreMark, writes: number): StoreMark {
  return { ...mark, failedWrites: [...mark.failedWrites, writes].slice(-MAX_FAILED_WRITES) };
}

/** Returns true if only a loss of acknowledged writes explains the record. */
export function isBehindMark({ run, writes }: Pick<StatusRecord, 'run' | 'writes'>, mark: StoreMark): boolean {
  // A write of the previous start was in flight, and has arrived late. A copy from before this start has fewer writes.
  if (run !== mark.run && writes >= mark.firstWrite) return false;
  return writes < mark.minWrites && !mark.failedWrites.includes(writes);
}

export interface StoreMarkFile {
  /** Returns null if the mark is missing, torn or of a newer version. */
  read(): StoreMark | null;
  write(mark: StoreMark): Promise<void>;
}

export function storeMarkFile(raftDirectory: string): StoreMarkFile {
  const path = join(raftDirectory, 'store-mark');
  // Only a start creates the file. Later, the path may lead to another directory, even to a copy of this one.
  let inode: bigint | null = null;
  return {
    read() {
      if (!pathExists(path)) return null;
      const [json = '', checksum] = readFileSync(path, 'utf8').split('\n');
      if (json === '' || checksum !== String(crc32(json))) return null;
      try {
        return storedSchema.parse(JSON.parse(json));
      } catch {
        return null;
      }
    },
    async write(mark) {
      const json = JSON.stringify({ formatVersion: FORMAT_VERSION, ...mark });
      const file = await open(path, constants.O_WRONLY | (inode === null ? constants.O_CREAT : 0), 0o600);
      try {
        const { ino } = await file.stat({ bigint: true });
        inode ??= ino;
        if (ino !== inode) throw new ArchipelagoError('unavailable', `${path} was replaced by another file`);
        await file.write(`${json}\n${crc32(json)}\n`.padEnd(FILE_BYTES, '\n'), 0);
        await file.datasync();
      } finally {
        await file.close();
      }
    },
  };
}
