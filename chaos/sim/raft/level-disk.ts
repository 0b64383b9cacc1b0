/**
 * A simulated disk under the production storage: a LevelDB whose log can be torn, and the watermark file. A process
 * crash keeps everything written. A power failure loses a suffix of the unsynced records, and tears or damages the
 * first of them. When LevelDB opens, it silently drops such a record and all later ones.
 */
import { crc32, type Prng, silentLog, viewOf } from '../../../src/base/index.ts';
import { type Configuration, LevelStorage, type RaftStorage, type StorageBatch } from '../../../src/raft/index.ts';
import type { LevelFiles } from '../../../src/raft/storage/level-files.ts';
import { decodeMeta, decodeRun, type Meta } from '../../../src/raft/storage/records.ts';
import {
  type Database,
  type DatabaseBatch,
  type DatabaseSnapshot,
  entryKey,
  META_KEY,
} from '../../../src/raft/storage/recovery.ts';
import type { Mark, Marks } from '../../../src/raft/storage/watermark.ts';
import type { Host } from '../host.ts';
import { Disk, type DiskCounts, kindOf, type WriteKind } from './disk.ts';

type Records = Map<string, Uint8Array>;
type Operation =
  | { readonly type: 'put'; readonly key: string; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: string };

/** The header of a log record: the CRC-32 and the length of the payload. */
const HEADER_BYTES = 8;

export class LevelDisk extends Disk {
  /** The durable records. */
  private synced: Records = new Map();
  /** The records that the process reads. */
  private live: Records = new Map();
  /** Written to the log since the last sync, oldest first. */
  private unsynced: Operation[][] = [];
  private readonly marks: SimulatedMarks;
  /** In-flight batches, oldest first: the storage's, and one of a snapshot that is being staged. */
  private inFlightOperations: Operation[][] = [];
  private metaRecord: Uint8Array | null = null;
  private meta: Meta | null = null;
  /** The entry terms of each record. */
  private readonly terms = new WeakMap<Uint8Array, readonly number[]>();
  /** The kind of the in-flight write. */
  private kind: WriteKind = 'state';
  private readonly id: string;
  private readonly bootstrap: readonly string[];

  constructor(host: Host, configuration: Configuration, random: Prng, counts: DiskCounts) {
    super(host, configuration, random, counts);
    this.id = host.id;
    this.bootstrap = configuration.voters;
    this.marks = new SimulatedMarks(random);
  }

  override async open(): Promise<RaftStorage> {
    await this.read();
    const openFiles = async (): Promise<LevelFiles> => ({
      database: this.database(),
      hadMark: this.marks.exists,
      openMark: () => ({ watermark: this.marks, found: this.marks.find() }),
      syncDirectories: () => {},
    });
    const storage = await LevelStorage.open({
      id: this.id,
      directory: `disk of ${this.id}`,
      bootstrap: this.bootstrap,
      log: silentLog,
      openFiles,
    });
    const { write, install } = storage;
    let lastIndex = storage.initial.base.index + storage.initial.entries.length;
    storage.write = (batch: StorageBatch) => {
      this.kind = kindOf(batch, lastIndex);
      lastIndex = batch.entries.at(-1)?.index ?? lastIndex;
      return write.call(storage, batch);
    };
    storage.install = (staging, at, hardState) => {
      this.kind = 'installation';
      lastIndex = at.index;
      return install.call(storage, staging, at, hardState);
    };
    return storage;
  }

  override crash(): void {
    const { counts, random } = this;
    const { inFlightOperations } = this;
    this.inFlightOperations = [];
    this.pending = [];
    const powerFails = random.chance(0.5);
    if (!powerFails) {
      counts.processDeaths++;
      for (const operations of this.unsynced) carryOut(this.synced, operations);
      // A process may die between the write of a batch and its sync, or before either; never within the write.
      const kept = random.below(inFlightOperations.length + 1);
      for (const operations of inFlightOperations.slice(0, kept)) carryOut(this.synced, operations);
      counts.savedAtCrash += kept;
      counts.lostAtCrash += inFlightOperations.length - kept;
    } else {
      counts.powerFailures++;
      this.loseUnsynced([...this.unsynced, ...inFlightOperations]);
      this.marks.losePower();
    }
    this.unsynced = [];
    this.live = new Map(this.synced);
  }

  override holds(index: number, term: number): boolean {
    const meta = this.syncedMeta();
    if (meta === null || index > meta.last.index) return false;
    if (index <= meta.base.index) return true;
    // Uses the last record that starts at or before the index. It supersedes the overlapping part of earlier records.
    for (let first = index; first >= meta.first.index; first--) {
      const record = this.synced.get(entryKey(first));
      if (record !== undefined) return this.termsOf(record, first)[index - first] === term;
    }
    return false;
  }

  /** Keeps a prefix of the unsynced records. The next record may be torn. */
  private loseUnsynced(batches: readonly Operation[][]): void {
    const { counts, random } = this;
    if (batches.length === 0) return;
    // Sometimes all records survive, but more often the failure hits one.
    const kept = random.chance(0.2) ? batches.length : random.below(batches.length);
    for (const operations of batches.slice(0, kept)) carryOut(this.synced, operations);
    const torn = batches[kept];
    counts.savedAtCrash += kept;
    counts.lostAtCrash += batches.length - kept;
    if (torn === undefined) return;
    const record = recordOf(torn);
    const left = tear(record, random);
    if (left.byteLength > 0) {
      if (left.byteLength < record.byteLength) counts.tornRecords++;
      else counts.damagedRecords++;
    }
    const found = readRecord(left);
    if (found !== null) carryOut(this.synced, found);
    else if (this.bug.tornBatchCounts === true)
      carryOut(this.synced, torn.slice(0, Math.floor((torn.length * left.byteLength) / record.byteLength)));
  }

  private database(): Database {
    return {
      get: async (key, options) => {
        await this.read();
        return recordsOf(options?.snapshot, this.live).get(key);
      },
      batch: () => this.batch(),
      iterator: (range) => this.iterate(range.gt, range.lt, recordsOf(range.snapshot, this.live)),
      clear: async (range) => {
        const from = range.gte ?? range.gt ?? '';
        const operations: Operation[] = [];
        for (const key of this.live.keys()) {
          if (key >= from && key !== range.gt && key < range.lt) operations.push({ type: 'del', key });
        }
        if (operations.length === 0) return;
        carryOut(this.live, operations);
        this.unsynced.push(operations);
      },
      snapshot: () => new SimulatedSnapshot(new Map(this.live)),
      close: async () => {},
    };
  }

  private batch(): DatabaseBatch {
    const operations: Operation[] = [];
    return {
      put: (key, value) => operations.push({ type: 'put', key, value: value.slice() }),
      del: (key) => operations.push({ type: 'del', key }),
      write: () => {
        const { kind } = this;
        this.kind = 'state';
        this.inFlightOperations.push(operations);
        return this.write(kind, () => {
          for (const earlier of this.unsynced) carryOut(this.synced, earlier);
          this.unsynced = [];
          carryOut(this.synced, operations);
          carryOut(this.live, operations);
          this.inFlightOperations = this.inFlightOperations.filter((other) => other !== operations);
        });
      },
    };
  }

  private async *iterate(after: string, before: string, records: Records): AsyncGenerator<[string, Uint8Array]> {
    await this.read();
    const keys = [...records.keys()].filter((key) => key > after && key < before).sort();
    for (const key of keys) yield [key, records.get(key) as Uint8Array];
  }

  /** Returns the durable log metadata, which is decoded again only if its record has changed. */
  private syncedMeta(): Meta | null {
    const record = this.synced.get(META_KEY);
    if (record === undefined) return null;
    if (record !== this.metaRecord) {
      this.metaRecord = record;
      this.meta = decodeMeta(record, 'a simulated disk');
    }
    return this.meta;
  }

  private termsOf(record: Uint8Array, first: number): readonly number[] {
    let terms = this.terms.get(record);
    if (terms === undefined) {
      terms = decodeRun(record, first, 'a simulated disk').map((entry) => entry.term);
      this.terms.set(record, terms);
    }
    return terms;
  }
}

/** The watermark file. It is written without a sync, and synced occasionally. */
class SimulatedMarks implements Marks {
  exists = false;
  /** The marks written since the last sync, oldest first. The first one is durable if there was a sync. */
  private written: Mark[] = [];
  private readonly random: Prng;

  constructor(random: Prng) {
    this.random = random;
  }

  find(): Mark | null {
    return this.written.at(-1) ?? null;
  }

  async note(mark: Mark): Promise<void> {
    this.written.push(mark);
  }

  syncNow(): void {
    this.exists = true;
    this.written = this.written.slice(-1);
  }

  async sync(): Promise<void> {
    this.syncNow();
  }

  close(): void {}

  /** Any mark written since the last sync may be the last intact one. */
  losePower(): void {
    if (!this.exists) this.written = [];
    else if (this.written.length > 1) this.written.length = 1 + this.random.below(this.written.length);
  }
}

class SimulatedSnapshot implements DatabaseSnapshot {
  readonly records: Records;

  constructor(records: Records) {
    this.records = records;
  }

  async close(): Promise<void> {}
}

function recordsOf(snapshot: DatabaseSnapshot | undefined, live: Records): Records {
  return snapshot instanceof SimulatedSnapshot ? snapshot.records : live;
}

function carryOut(records: Records, operations: readonly Operation[]): void {
  for (const operation of operations) {
    if (operation.type === 'put') records.set(operation.key, operation.value);
    else records.delete(operation.key);
  }
}

/** Encodes a batch as a log record. */
function recordOf(operations: readonly Operation[]): Uint8Array {
  const plain = operations.map((operation) =>
    operation.type === 'put' ? { ...operation, value: [...operation.value] } : operation,
  );
  const payload = new TextEncoder().encode(JSON.stringify(plain));
  const record = new Uint8Array(HEADER_BYTES + payload.byteLength);
  record.set(payload, HEADER_BYTES);
  viewOf(record).setUint32(0, crc32(payload));
  viewOf(record).setUint32(4, payload.byteLength);
  return record;
}

/** Returns null for an incomplete or damaged record, which LevelDB treats as the end of the log. */
function readRecord(record: Uint8Array): Operation[] | null {
  if (record.byteLength < HEADER_BYTES) return null;
  const payload = record.subarray(HEADER_BYTES);
  if (viewOf(record).getUint32(4) !== payload.byteLength || viewOf(record).getUint32(0) !== crc32(payload)) return null;
  const plain = JSON.parse(new TextDecoder().decode(payload)) as (Operation & { value: number[] })[];
  return plain.map((operation) =>
    operation.type === 'put' ? { ...operation, value: Uint8Array.from(operation.value) } : operation,
  );
}

/** Returns nothing, a prefix of the record, or the whole record with some corrupted bytes. */
function tear(record: Uint8Array, random: Prng): Uint8Array {
  if (random.chance(0.15)) return new Uint8Array(0);
  if (random.chance(0.6)) return record.slice(0, 1 + random.below(record.byteLength - 1));
  const damaged = record.slice();
  const start = random.below(damaged.byteLength);
  for (let at = start; at < Math.min(damaged.byteLength, start + 64); at++)
    damaged[at] = (damaged[at] as number) ^ (1 + random.below(255));
  return damaged;
}
