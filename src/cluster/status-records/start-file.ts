/**
 * The local record of a node's last start. `start.json` is next to the Raft log, so that both are rolled back together.
 */
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { ArchipelagoError, pathExists, writeAtomically } from '../../base/index.ts';
import { bootId } from '../../daemon/boot-id.ts';
import type { Start } from './status-record.ts';
import { type StoreMarkFile, storeMarkFile } from './store-mark.ts';

const FORMAT_VERSION = 1;

const schema = z.strictObject({
  formatVersion: z.literal(FORMAT_VERSION),
  starts: z.number(),
  run: z.string(),
  /** The host's boot id and the device and inode of the Raft directory. A copy of the directory differs. */
  place: z.string(),
  /** Omitted for incarnation 0. */
  incarnation: z.number().optional(),
  /** Set while a recovery from a lost majority is unfinished on this node. */
  isRecovering: z.literal(true).optional(),
});

export interface RecordedStart extends Start {
  /** The incarnation of the cluster that the node belongs to. */
  readonly incarnation: number;
  readonly isRecovering?: true | undefined;
}

export interface KnownStart extends RecordedStart {
  /**
   * True if the start was from this same directory since the host booted. Its process held the lock that this process
   * holds now, so it has exited.
   */
  readonly hasEnded: boolean;
}

/** Local storage for a node's last start. Simulators replace it. */
export interface StartRecord {
  /** Returns null before the first start. */
  read(): Promise<KnownStart | null>;
  /** Resolves when the start is durable. */
  write(start: RecordedStart): Promise<void>;
  /** Without it, a start does not detect an earlier copy of the store. */
  readonly storeMark?: StoreMarkFile;
}

/** The caller must hold the directory's lock. */
export function startFile(raftDirectory: string): StartRecord {
  const path = join(raftDirectory, 'start.json');
  return {
    storeMark: storeMarkFile(raftDirectory),
    async read() {
      if (!pathExists(path)) return null;
      const { formatVersion: _, place, incarnation = 0, ...known } = parse(path);
      return { ...known, incarnation, hasEnded: place === placeOf(raftDirectory) };
    },
    async write({ incarnation, ...start }) {
      const content = {
        formatVersion: FORMAT_VERSION,
        ...start,
        place: placeOf(raftDirectory),
        ...(incarnation === 0 ? {} : { incarnation }),
      };
      writeAtomically(path, `${JSON.stringify(content)}\n`);
    },
  };
}

function placeOf(directory: string): string {
  const { dev, ino } = statSync(directory, { bigint: true });
  return `${bootId()}/${dev}/${ino}`;
}

function parse(path: string): z.output<typeof schema> {
  try {
    return schema.parse(JSON.parse(readFileSync(path, 'utf8')));
  } catch (cause) {
    const hint = 'remove the node from the cluster and join a new one';
    throw new ArchipelagoError('corrupt', `${path} is damaged or was written by a newer version`, { cause, hint });
  }
}
