/** Verification of the stored log at startup. */
import { ArchipelagoError, hex16, isOutOfSpace, isSystemError, systemErrorIn } from '../../base/index.ts';
import type { Entry } from '../core/types.ts';
import { checkChain, corrupt, decodeRun, type Meta } from './records.ts';
import { type Mark, markOf } from './watermark.ts';

/** A view that later writes do not change. */
export interface DatabaseSnapshot {
  close(): Promise<void>;
}

/** Changes that are written atomically. */
export interface DatabaseBatch {
  /** Copies the value immediately. */
  put(key: string, value: Uint8Array): unknown;
  del(key: string): unknown;
  write(options: { readonly sync: true }): Promise<void>;
}

/** The subset of LevelDB in use. Keys sort by their UTF-8 bytes. `gt` and `lt` are exclusive, `gte` is inclusive. */
export interface Database {
  get(key: string, options?: { readonly snapshot: DatabaseSnapshot }): Promise<Uint8Array | undefined>;
  batch(): DatabaseBatch;
  iterator(range: {
    readonly gt: string;
    readonly lt: string;
    readonly snapshot?: DatabaseSnapshot;
  }): AsyncIterable<[string, Uint8Array]>;
  /** Not synced. */
  clear(range: { readonly gt?: string; readonly gte?: string; readonly lt: string }): Promise<void>;
  snapshot(): DatabaseSnapshot;
  close(): Promise<void>;
}

export const META_KEY = 'm';
const ENTRY_PREFIX = 'e/';
export const STATE_PREFIX = 's/';

export function entryKey(index: number): string {
  return ENTRY_PREFIX + hex16(index);
}

function indexOf(key: string): number {
  return Number.parseInt(key.slice(ENTRY_PREFIX.length), 16);
}

export function statePrefix(generation: number): string {
  return `${STATE_PREFIX}${hex16(generation)}/`;
}

/**
 * Checks that the database is at least as new as the watermark. LevelDB itself discards a torn last batch. The database
 * is then at the previous batch, and the watermark is no newer than that.
 */
export function checkAgainstMark(meta: Meta, mark: Mark, directory: string): void {
  if (meta.term < mark.term)
    throw corrupt(
      `its term went back from ${mark.term} to ${meta.term}: a vote or entries that were synced are gone`,
      directory,
    );
  if (meta.batch < mark.batch) {
    throw corrupt(
      `records that were synced are gone: batch ${mark.batch} was, the newest here is ${meta.batch} (log up to ` +
        `${meta.last.index}, was ${mark.lastIndex})`,
      directory,
    );
  }
  if (meta.batch > mark.batch) return;
  const now = markOf(meta);
  if (
    now.term !== mark.term ||
    now.vote !== mark.vote ||
    now.lastIndex !== mark.lastIndex ||
    now.chain !== mark.chain
  ) {
    throw corrupt(`batch ${meta.batch} is not the one that was synced`, directory);
  }
}

/** A log record: the index of its first entry, and the chain value before it. */
export interface Run {
  readonly first: number;
  readonly chainBefore: number;
}

/**
 * Reads all entries after the base. Verifies that each record is intact, at the right index and chained to the previous
 * one, and that the log ends where the meta record specifies.
 */
export async function readEntries(
  database: Database,
  meta: Meta,
  directory: string,
): Promise<{ entries: Entry[]; runs: Run[] }> {
  const { base } = meta;
  const entries: Entry[] = [];
  const runs: Run[] = [];
  let chain = meta.first.chain;
  for await (const [key, record] of database.iterator({ gt: ENTRY_PREFIX, lt: `${ENTRY_PREFIX}g` })) {
    const next = base.index + entries.length + 1;
    const first = indexOf(key);
    const isFirst = runs.length === 0;
    if (first > next || (isFirst && first !== meta.first.index)) {
      throw corrupt(`entry ${isFirst ? meta.first.index : next} is missing; the next record is ${key}`, directory);
    }
    const stored = decodeRun(record, first, directory);
    runs.push({ first, chainBefore: chain });
    chain = checkChain(record, first, chain, directory);
    // This record supersedes the previous record's entries from `first` on.
    entries.length = Math.max(0, first - base.index - 1);
    for (const entry of stored) if (entry.index > base.index) entries.push(entry);
  }
  const lastIndex = base.index + entries.length;
  if (lastIndex !== meta.last.index)
    throw corrupt(`the log ends at entry ${lastIndex} and not at ${meta.last.index}`, directory);
  if (chain !== meta.last.chain) throw corrupt(`entry ${lastIndex} is not the one that was stored last`, directory);
  const lastTerm = entries.at(-1)?.term ?? base.term;
  if (lastTerm > meta.term)
    throw corrupt(`it has entries of term ${lastTerm}, but its stored term went back to ${meta.term}`, directory);
  return { entries, runs };
}

export function fullDisk(directory: string, cause: unknown): ArchipelagoError {
  return new ArchipelagoError('no-space', `Raft log in ${directory} cannot be written: no space left`, {
    cause,
    hint: 'free space on its file system or raise the disk quota, then start the node again',
  });
}

/** Converts a LevelDB open error into an error with a remedy. */
export function openFailure(error: unknown, directory: string): ArchipelagoError {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
  const code = (cause as { code?: string }).code;
  const text = cause instanceof Error ? cause.message : String(cause);
  if (code === 'LEVEL_LOCKED') {
    return new ArchipelagoError('in-use', `Raft log in ${directory} is open in another process`, {
      cause: error,
      hint: 'stop the other process first',
    });
  }
  const systemError = systemErrorIn(text);
  if (code === 'LEVEL_CORRUPTION' || isSystemError(systemError, 'ENOENT')) return corrupt(text, directory, error);
  if (isOutOfSpace(systemError ?? cause)) return fullDisk(directory, error);
  return new ArchipelagoError('io-error', `Raft log in ${directory} cannot be opened: ${text}`, {
    cause: error,
    hint: 'check the disk and the directory’s permissions',
  });
}
