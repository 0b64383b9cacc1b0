/**
 * Encrypts the values of the Raft database. Keys stay plain, because their order matters.
 *
 * Terms: a record is plain, as `records.ts` encodes it, or sealed: u32 CRC-32 of the rest, the bytes 3 0 0 0 3, and the
 * plain record encrypted under the name of its key. Each 3 is where a plain record has its version, which is 2.
 *
 * `seal` converts a database while it is in use:
 *   1. All later writes are sealed, and the meta record is rewritten.
 *   2. The other records are rewritten in batches, between the writes of Raft.
 *   3. Compactions remove the replaced plaintext from LevelDB's files.
 *   4. A marker records the end. Without it, the next `seal` repeats all steps.
 *
 * Invariants: no step changes what a read returns, and each record shows its own form, so a crash loses nothing. No
 * record is sealed unless the meta record is.
 */
import { ArchipelagoError, crc32, SerialQueue, viewOf } from '../../base/index.ts';
import { type Database, type DatabaseBatch, type DatabaseSnapshot, META_KEY } from './recovery.ts';

const SEALED_VERSION = 3;
/** The offsets of the version in a plain meta record and in a plain log record. */
const VERSION_OFFSETS = [4, 8];
const HEADER_BYTES = 9;
/** Limits the time for which a write of Raft waits. */
const BATCH_BYTES = 256 * 1024;
/** These sort before and after all records. */
const [FIRST_KEY, LAST_KEY] = ['!', '~'];
const DONE_KEY = '!sealed';
const EMPTY = new Uint8Array(0);
/**
 * The first compaction can move plaintext to the lowest level without merging it. The second merges all files, because
 * its input spans all keys. The third deletes the files that a concurrent reader has kept.
 */
const COMPACTIONS = 3;

export interface LogCipher {
  seal(name: string, content: Uint8Array): Uint8Array;
  /** Returns null if the content was sealed with another key or name. */
  unseal(name: string, sealed: Uint8Array): Uint8Array | null;
}

type Range = Parameters<Database['iterator']>[0];
type Change = readonly [key: string, value: Uint8Array | null];

export class SealedDatabase implements Database {
  private readonly inner: Database;
  private readonly directory: string;
  private cipher: LogCipher | null;
  private readonly writes = new SerialQueue();
  private readonly conversions = new SerialQueue();
  /** The ends of the open snapshots and iterators, for which LevelDB keeps replaced values. */
  private readonly readers = new Set<Promise<void>>();
  private readonly snapshots = new WeakMap<DatabaseSnapshot, DatabaseSnapshot>();
  private readonly closing = Promise.withResolvers<void>();
  private isClosed = false;

  /** Calls `unlock` only if the database has sealed records. */
  static async open(inner: Database, directory: string, unlock: () => Promise<LogCipher>): Promise<SealedDatabase> {
    const meta = await inner.get(META_KEY);
    return new SealedDatabase(inner, directory, meta !== undefined && isSealed(meta) ? await unlock() : null);
  }

  private constructor(inner: Database, directory: string, cipher: LogCipher | null) {
    this.inner = inner;
    this.directory = directory;
    this.cipher = cipher;
  }

  async get(key: string, options?: { readonly snapshot: DatabaseSnapshot }): Promise<Uint8Array | undefined> {
    const record = await this.inner.get(key, options && { snapshot: this.snapshots.get(options.snapshot)! });
    return record && this.decode(key, record);
  }

  async *iterator({ snapshot, ...range }: Range): AsyncIterable<[string, Uint8Array]> {
    const end = this.beginReading();
    try {
      const records = this.inner.iterator({ ...range, ...(snapshot && { snapshot: this.snapshots.get(snapshot)! }) });
      for await (const [key, record] of records) yield [key, this.decode(key, record)];
    } finally {
      end();
    }
  }

  snapshot(): DatabaseSnapshot {
    const inner = this.inner.snapshot();
    const end = this.beginReading();
    const snapshot = { close: () => inner.close().finally(end) };
    this.snapshots.set(snapshot, inner);
    return snapshot;
  }

  /** The form of the records is chosen in their turn, so that no plain one follows the start of a conversion. */
  batch(): DatabaseBatch {
    const changes: Change[] = [];
    return {
      put: (key, value) => changes.push([key, new Uint8Array(value)]),
      del: (key) => changes.push([key, null]),
      write: () => this.writes.run(() => this.store(changes)),
    };
  }

  clear(range: Parameters<Database['clear']>[0]): Promise<void> {
    return this.writes.run(() => this.inner.clear(range));
  }

  /** Resolves early if the database is closed. `compact` merges all of LevelDB's files. */
  seal(cipher: LogCipher, compact: () => Promise<void>): Promise<void> {
    return this.conversions.run(async () => {
      if (this.isClosed || (await this.inner.get(DONE_KEY)) !== undefined) return;
      await this.writes.run(() => this.begin(cipher));
      for (let after: string | null = DONE_KEY; after !== null && !this.isClosed; ) {
        const from: string = after;
        after = await this.writes.run(() => this.rewrite(from));
      }
      for (let count = 0; count < COMPACTIONS; count++) {
        await Promise.race([Promise.all(this.readers), this.closing.promise]);
        if (this.isClosed) return;
        await this.writes.run(() => this.store([FIRST_KEY, LAST_KEY].map((key) => [key, EMPTY])));
        await compact();
      }
      await this.writes.run(() => this.store([[DONE_KEY, EMPTY]]));
    });
  }

  async close(): Promise<void> {
    this.isClosed = true;
    this.closing.resolve();
    await this.conversions.end;
    await this.writes.end;
    await this.inner.close();
  }

  private async begin(cipher: LogCipher): Promise<void> {
    const meta = await this.get(META_KEY);
    this.cipher ??= cipher;
    if (meta !== undefined) await this.store([[META_KEY, meta]]);
  }

  /** Seals the next records after a key. Returns the last key that it has read, or null at the end. */
  private async rewrite(after: string): Promise<string | null> {
    const changes: Change[] = [];
    let [last, bytes] = [after, 0];
    for await (const [key, record] of this.inner.iterator({ gt: after, lt: LAST_KEY })) {
      if (!isSealed(record)) changes.push([key, record]);
      last = key;
      bytes += key.length + record.length;
      if (bytes >= BATCH_BYTES) break;
    }
    if (changes.length > 0) await this.store(changes);
    return bytes >= BATCH_BYTES ? last : null;
  }

  private store(changes: readonly Change[]): Promise<void> {
    const batch = this.inner.batch();
    for (const [key, value] of changes) {
      if (value === null) batch.del(key);
      else batch.put(key, this.cipher === null ? value : envelopeOf(this.cipher.seal(nameOf(key), value)));
    }
    return batch.write({ sync: true });
  }

  /** A damaged record passes as a plain one, and then fails the checksum of that. */
  private decode(key: string, record: Uint8Array): Uint8Array {
    if (!isSealed(record)) return record;
    const plain = this.cipher?.unseal(nameOf(key), record.subarray(HEADER_BYTES));
    if (plain != null) return plain;
    throw new ArchipelagoError('conflict', `Raft log in ${this.directory} is encrypted with another store's key`, {
      hint: "check that node.toml names this node's store, and that the right one is mounted",
    });
  }

  private beginReading(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.readers.add(promise);
    return () => {
      this.readers.delete(promise);
      resolve();
    };
  }
}

const nameOf = (key: string) => `raft ${key}`;

function isSealed(record: Uint8Array): boolean {
  const hasVersion = VERSION_OFFSETS.every((offset) => record[offset] === SEALED_VERSION);
  return hasVersion && viewOf(record).getUint32(0) === crc32(record.subarray(4));
}

function envelopeOf(sealed: Uint8Array): Uint8Array {
  const record = new Uint8Array(HEADER_BYTES + sealed.length);
  for (const offset of VERSION_OFFSETS) record[offset] = SEALED_VERSION;
  record.set(sealed, HEADER_BYTES);
  viewOf(record).setUint32(0, crc32(record.subarray(4)));
  return record;
}
