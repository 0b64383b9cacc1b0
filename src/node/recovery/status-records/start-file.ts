/**
 * The last start that a node's own disk knows of: `start.json` beside Raft's log, so that it goes back when that does.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { ArchipelagoError } from '../../../base/index.ts';
import { bootId } from '../../boot-id.ts';
import { writeAtomically } from '../../local/layout.ts';
import type { Start } from './note.ts';

const FORMAT_VERSION = 1;

const schema = z.strictObject({
  formatVersion: z.literal(FORMAT_VERSION),
  starts: z.number(),
  run: z.string(),
  /** The boot of the host, and the number of Raft's directory there: a copy has another. */
  place: z.string(),
  /** Left out for the first one. */
  incarnation: z.number().optional(),
  /** The cluster was to go on with this node alone, and that has not come to its end. */
  isRecovering: z.literal(true).optional(),
});

export interface RecordedStart extends Start {
  /** The incarnation of the cluster that the node belongs to. */
  readonly incarnation: number;
  readonly isRecovering?: true | undefined;
}

export interface KnownStart extends RecordedStart {
  /**
   * Made in this very directory since the host was booted. Its process had the lock that this one has now, so it is
   * dead.
   */
  readonly hasEnded: boolean;
}

/** Where a node keeps its starts; a simulator has another. */
export interface StartRecord {
  /** Null before the first one. */
  read(): Promise<KnownStart | null>;
  /** Resolves when it is durable. */
  write(start: RecordedStart): Promise<void>;
}

/** To be used by whoever has the lock of the directory. */
export function startFile(raftDirectory: string): StartRecord {
  const path = join(raftDirectory, 'start.json');
  return {
    async read() {
      if (!existsSync(path)) return null;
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
    const hint = 'remove the node from the cluster, and let a new one join';
    throw new ArchipelagoError('corrupt', `${path} is damaged, or of a newer version`, { cause, hint });
  }
}
