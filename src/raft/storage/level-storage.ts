/**
 * Stores log and state in one LevelDB database. Every batch is atomic, synced and includes the meta record, so the
 * database at startup is the result of one complete batch. `recovery.ts` verifies that.
 */
import { ArchipelagoError, assert, isOutOfSpace, type Log, type PinnedDirectory } from '../../base/index.ts';
import { configurationOf } from '../core/configuration.ts';
import type { HardState, InitialState, LogIndex, SnapshotMeta, Term } from '../core/types.ts';
import { type LevelFiles, openLevelFiles } from './level-files.ts';
import {
  corrupt,
  decodeMeta,
  decodeStateValue,
  encodeMeta,
  encodeRun,
  encodeStateValue,
  type Meta,
  newMeta,
  stateChecksum,
} from './records.ts';
import {
  checkAgainstMark,
  type Database,
  entryKey,
  fullDisk,
  META_KEY,
  type Run,
  readEntries,
  STATE_PREFIX,
  statePrefix,
} from './recovery.ts';
import { type LogCipher, SealedDatabase } from './sealed-database.ts';
import type { RaftStorage, Staging, StateDigest, StateEntry, StateView, StorageBatch } from './storage.ts';
import { type Marks, markOf } from './watermark.ts';

const TWO_TO_32 = 0x1_0000_0000;
/** Sorts after every key with a prefix that ends in a slash. */
const AFTER_SLASH = '0';

/** A chained batch. It copies its arguments immediately and costs half as much as an array of operations. */
type Batch = ReturnType<Database['batch']>;

export interface LevelStorageOptions {
  readonly id: string;
  readonly directory: string;
  readonly pin?: PinnedDirectory | undefined;
  /** The voters of a new group. Used only if the directory is empty. Empty for a member that will be added later. */
  readonly bootstrap: readonly string[];
  readonly log: Log;
  /** Returns the key of a sealed log. It is called only for one, and `seal` needs it too. */
  readonly unlock?: (() => Promise<LogCipher>) | undefined;
  /** Replaces the default files, LevelDB and the watermark in `directory`. For simulators. */
  readonly openFiles?: () => Promise<LevelFiles>;
}

export class LevelStorage implements RaftStorage {
  readonly initial: InitialState;
  private readonly directory: string;
  private readonly pin: PinnedDirectory | undefined;
  private readonly database: Database;
  private readonly compact: LevelFiles['compact'];
  private readonly watermark: Marks;
  private meta: Meta;
  /** The stored records of the log, in order. */
  private runs: Run[];
  /** Checksum of each state entry, so that the digest can be updated without reads. */
  private checksums = new Map<string, number>();
  private stateWasRead = false;
  private busy = false;

  static async open(options: LevelStorageOptions): Promise<LevelStorage> {
    const { directory } = options;
    const files = await (options.openFiles?.() ?? openLevelFiles(directory, options.pin));
    try {
      const database = options.unlock
        ? await SealedDatabase.open(files.database, directory, options.unlock)
        : files.database;
      return await LevelStorage.recover(options, { ...files, database });
    } catch (error) {
      await files.database.close();
      if (isOutOfSpace(error)) throw fullDisk(directory, error);
      throw ArchipelagoError.from(error, `Raft log in ${directory}`);
    }
  }

  private static async recover(options: LevelStorageOptions, files: LevelFiles): Promise<LevelStorage> {
    const { id, directory } = options;
    const { database, hadMark } = files;
    const record = await database.get(META_KEY);
    if (record === undefined && hadMark)
      throw corrupt('the meta record is missing, though it was synced before', directory);
    const meta = record === undefined ? newMeta(id, configurationOf(options.bootstrap)) : decodeMeta(record, directory);
    if (meta.id !== id) {
      throw new ArchipelagoError('conflict', `Raft log in ${directory} belongs to ${meta.id}, not to ${id}`, {
        hint: 'give each node its own directory',
      });
    }
    // The watermark is created after the first batch. A crash between the two loses nothing acknowledged.
    if (!hadMark && meta.batch > 1) throw corrupt('the watermark file is missing', directory);
    const { watermark, found } = files.openMark(!hadMark);
    try {
      if (hadMark && found === null && meta.batch > 1) throw corrupt('the watermark file is damaged', directory);
      if (found !== null) checkAgainstMark(meta, found, directory);
      const { entries, runs } = await readEntries(database, meta, directory);
      const storage = new LevelStorage(options, files, watermark, meta, runs, entries);
      await storage.start(files);
      return storage;
    } catch (error) {
      watermark.close();
      throw error;
    }
  }

  private constructor(
    { directory, pin }: LevelStorageOptions,
    { database, compact }: LevelFiles,
    watermark: Marks,
    meta: Meta,
    runs: Run[],
    entries: InitialState['entries'],
  ) {
    this.directory = directory;
    this.pin = pin;
    this.database = database;
    this.compact = compact;
    this.watermark = watermark;
    this.meta = meta;
    this.runs = runs;
    const { base, applied } = meta;
    this.initial = {
      hardState: { term: meta.term as Term, votedFor: meta.votedFor },
      base,
      entries,
      applied: applied.index,
    };
  }

  get starts(): number {
    return this.meta.starts;
  }

  get applied(): LogIndex {
    return this.meta.applied.index;
  }

  async readState(): Promise<StateEntry[]> {
    const { generation, count, sum } = this.meta.state;
    const prefix = statePrefix(generation);
    const entries: StateEntry[] = [];
    const checksums = new Map<string, number>();
    const digest = { count: 0, sum: 0 };
    for await (const [storedKey, record] of this.database.iterator({ gt: prefix, lt: rangeEnd(prefix) })) {
      const key = storedKey.slice(prefix.length);
      const { value, checksum } = decodeStateValue(key, record, this.directory);
      entries.push({ key, value });
      checksums.set(key, checksum);
      addTo(digest, checksum);
    }
    // Each record has passed its checksum. The digest detects missing records and stale ones that reappeared.
    if (digest.count !== count || digest.sum !== sum)
      throw corrupt(
        `the state does not match its digest: found ${digest.count} entries, stored ${count}`,
        this.directory,
      );
    this.checksums = checksums;
    this.stateWasRead = true;
    return entries;
  }

  async write(batch: StorageBatch): Promise<void> {
    const operations = this.database.batch();
    let meta = this.meta;
    if (batch.hardState !== null) {
      const { term, votedFor } = batch.hardState;
      assert(term >= meta.term, `the stored term must not decrease: ${term} after ${meta.term}`);
      meta = { ...meta, term, votedFor };
    }
    if (batch.entries.length > 0) meta = this.addEntries(batch.entries, meta, operations);
    if (batch.applied !== null) meta = this.addChanges(batch.applied, meta, operations);
    if (batch.compactTo !== null) meta = this.addCompaction(batch.compactTo, meta, operations);
    assert(
      meta.base.index <= meta.applied.index && meta.applied.index <= meta.last.index,
      'base, state and log stay in order',
    );
    await this.commit(operations, meta);
  }

  async view(): Promise<StateView> {
    const { database, directory } = this;
    const snapshot = database.snapshot();
    const record = await database.get(META_KEY, { snapshot });
    assert(record !== undefined, 'a database that is in use has a meta record');
    const { applied, state } = decodeMeta(record, directory);
    const prefix = statePrefix(state.generation);
    return {
      at: applied,
      digest: { count: state.count, sum: state.sum },
      read: async (afterKey, maxBytes) => {
        const entries: StateEntry[] = [];
        let bytes = 0;
        for await (const [storedKey, stored] of database.iterator({
          gt: prefix + (afterKey ?? ''),
          lt: rangeEnd(prefix),
          snapshot,
        })) {
          const key = storedKey.slice(prefix.length);
          const { value } = decodeStateValue(key, stored, directory);
          entries.push({ key, value });
          bytes += key.length + value.byteLength;
          if (bytes >= maxBytes) return { entries, done: false };
        }
        return { entries, done: true };
      },
      close: () => snapshot.close(),
    };
  }

  async stage(): Promise<LevelStaging> {
    const generation = this.meta.state.generation + 1;
    await this.clearOtherGenerations();
    return new LevelStaging(this.database, generation);
  }

  async install(staging: Staging, at: SnapshotMeta, hardState: HardState | null): Promise<void> {
    assert(
      staging instanceof LevelStaging && staging.generation === this.meta.state.generation + 1,
      'the snapshot to install was staged in this storage',
    );
    const { count, sum } = staging.digest();
    const operations = this.database.batch();
    for (const { first } of this.runs) operations.del(entryKey(first));
    const { term, votedFor } = hardState ?? this.meta;
    const meta: Meta = {
      ...this.meta,
      term,
      votedFor,
      base: at,
      first: { index: at.index + 1, chain: 0 },
      last: { index: at.index, chain: 0 },
      applied: at,
      state: { generation: staging.generation, count, sum },
    };
    this.runs = [];
    await this.commit(operations, meta);
    await this.clearOtherGenerations();
  }

  /** Encrypts all records, now and later, while the storage stays in use. It cannot be undone. */
  async seal(cipher: LogCipher): Promise<void> {
    const { database, compact } = this;
    assert(database instanceof SealedDatabase && compact !== undefined, 'a log to seal was opened with `unlock`');
    await database.seal(cipher, compact);
  }

  async settle(): Promise<void> {
    await this.watermark.sync();
  }

  async close(): Promise<void> {
    await this.database.close();
    this.watermark.syncNow();
    this.watermark.close();
  }

  /** Durably increments the start counter, which also checks that the disk is writable, and writes the first mark. */
  private async start({ hadMark, syncDirectories }: LevelFiles): Promise<void> {
    await this.clearOtherGenerations();
    await this.commit(this.database.batch(), { ...this.meta, starts: this.meta.starts + 1 });
    if (hadMark) return;
    this.watermark.syncNow();
    syncDirectories();
  }

  private addEntries(entries: StorageBatch['entries'], meta: Meta, operations: Batch): Meta {
    const first = entries[0]?.index as number;
    assert(
      first > meta.applied.index && first <= meta.last.index + 1,
      `entries from ${first} on replace none that are applied and leave no hole`,
    );
    for (const [offset, entry] of entries.entries())
      assert(entry.index === first + offset, 'entries to store follow one another');
    let chainBefore = meta.last.chain;
    for (
      let replaced = this.runs.at(-1);
      replaced !== undefined && replaced.first >= first;
      replaced = this.runs.at(-1)
    ) {
      // Earlier records stay. This record supersedes their entries from `first` on.
      if (replaced.first !== first) operations.del(entryKey(replaced.first));
      chainBefore = replaced.chainBefore;
      this.runs.pop();
    }
    this.runs.push({ first, chainBefore });
    const { record, chain } = encodeRun(entries, chainBefore);
    operations.put(entryKey(first), record);
    return { ...meta, last: { index: first + entries.length - 1, chain } };
  }

  private addChanges(applied: NonNullable<StorageBatch['applied']>, meta: Meta, operations: Batch): Meta {
    assert(this.stateWasRead, 'state is read before it is changed');
    assert(applied.at.index >= meta.applied.index, 'the stored state never goes back');
    const digest = { count: meta.state.count, sum: meta.state.sum };
    const prefix = statePrefix(meta.state.generation);
    for (const [key, value] of applied.changes) {
      const old = this.checksums.get(key);
      if (old !== undefined) subtractFrom(digest, old);
      if (value === null) {
        this.checksums.delete(key);
        if (old !== undefined) operations.del(prefix + key);
        continue;
      }
      const checksum = stateChecksum(key, value);
      this.checksums.set(key, checksum);
      addTo(digest, checksum);
      operations.put(prefix + key, encodeStateValue(checksum, value));
    }
    return { ...meta, applied: applied.at, state: { ...meta.state, ...digest } };
  }

  private addCompaction(to: SnapshotMeta, meta: Meta, operations: Batch): Meta {
    assert(to.index > meta.base.index && to.index <= meta.last.index, 'compaction drops a part of the stored log');
    // Count the records whose valid entries are all compacted.
    let dropped = 0;
    while (dropped < this.runs.length && (this.runs[dropped + 1]?.first ?? meta.last.index + 1) <= to.index + 1)
      dropped++;
    for (const { first } of this.runs.splice(0, dropped)) operations.del(entryKey(first));
    const [run] = this.runs;
    const start =
      run === undefined
        ? { index: meta.last.index + 1, chain: meta.last.chain }
        : { index: run.first, chain: run.chainBefore };
    return { ...meta, base: to, first: start };
  }

  private async commit(operations: Batch, meta: Meta): Promise<void> {
    assert(!this.busy, 'one batch at a time: the watermark describes the last one');
    this.busy = true;
    this.meta = { ...meta, batch: meta.batch + 1 };
    operations.put(META_KEY, encodeMeta(this.meta));
    await operations.write({ sync: true }).catch((error: unknown) => {
      if (isOutOfSpace(error)) throw fullDisk(this.directory, error);
      throw ArchipelagoError.from(error, `Raft log in ${this.directory} cannot be written`);
    });
    await this.watermark.note(markOf(this.meta));
    if (this.pin !== undefined) await this.pin.whenInPlace();
    this.busy = false;
  }

  /** Removes states that were replaced, or staged and never installed. */
  private async clearOtherGenerations(): Promise<void> {
    const current = statePrefix(this.meta.state.generation);
    await this.database.clear({ gt: STATE_PREFIX, lt: current });
    await this.database.clear({ gte: rangeEnd(current), lt: rangeEnd(STATE_PREFIX) });
  }
}

class LevelStaging implements Staging {
  readonly generation: number;
  private readonly database: Database;
  private readonly totals = { count: 0, sum: 0 };

  constructor(database: Database, generation: number) {
    this.database = database;
    this.generation = generation;
  }

  async add(entries: readonly StateEntry[]): Promise<void> {
    const prefix = statePrefix(this.generation);
    const operations = this.database.batch();
    for (const { key, value } of entries) {
      const checksum = stateChecksum(key, value);
      addTo(this.totals, checksum);
      operations.put(prefix + key, encodeStateValue(checksum, value));
    }
    // Sync, because the batch that installs the snapshot may go to a newer LevelDB log file than these writes.
    await operations.write({ sync: true });
  }

  digest(): StateDigest {
    return { ...this.totals };
  }

  async discard(): Promise<void> {
    const prefix = statePrefix(this.generation);
    await this.database.clear({ gt: prefix, lt: rangeEnd(prefix) });
  }
}

/** Returns the exclusive upper bound of the keys with `prefix`, which must end in a slash. */
function rangeEnd(prefix: string): string {
  assert(prefix.endsWith('/'), 'a prefix ends in a slash');
  return prefix.slice(0, -1) + AFTER_SLASH;
}

function addTo(digest: { count: number; sum: number }, checksum: number): void {
  digest.count++;
  digest.sum = (digest.sum + checksum) % TWO_TO_32;
}

function subtractFrom(digest: { count: number; sum: number }, checksum: number): void {
  digest.count--;
  digest.sum = (digest.sum - checksum + TWO_TO_32) % TWO_TO_32;
}
