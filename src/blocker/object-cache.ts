/**
 * A cache of immutable block objects. All volumes of a process share it, so the clones of one base image read it once.
 * The cache is for drivers of network stores; a local store has the kernel's page cache.
 *
 * A snapshot makes every block of a volume immutable, so a miss must cost no more than an uncached read. It is one
 * fetch of the requested chunks, directly into the caller's buffer. Concurrent reads of a chunk share that fetch.
 */
import { type ArchipelagoError, assert, type Generation, type VolumeId } from '../base/index.ts';
import { CHUNK_BYTES, ChunkTable, SEVERAL_READERS } from './chunk-table.ts';
import { mayBeBadSector } from './errors.ts';
import { forEachRange, measureRanges } from './ranges.ts';
import {
  type BlockObject,
  type BlockStore,
  type ObjectName,
  type ObjectRange,
  SCAN_BYTES,
  type StoreWaiter,
} from './store.ts';

/** Sequential reads below this size get readahead. */
const SMALL_READ_BYTES = 64 * 1024;
/** Readahead is this share of the sequential run so far, which bounds the read amplification of any access pattern. */
const READAHEAD_SHARE = 1 / 4;
const MAX_READAHEAD_BYTES = 128 * 1024;
const MAX_READER = 2 ** 31 - 1;

export class ObjectCache {
  readonly table: ChunkTable;
  private readonly open: BlockStore['immutableObject'];
  private readonly objects = new Map<string, OpenObject>();
  /** By generation, the number of handles beyond the first of each object. Positive while clones share an image. */
  private readonly extraHandles = new Map<Generation, number>();
  private lastReader = 0;

  /** @param limitBytes the limit for cached data. Fetches in flight do not count towards it. */
  constructor(limitBytes: number, open: BlockStore['immutableObject']) {
    this.table = new ChunkTable(limitBytes);
    this.open = open;
  }

  get bytes(): number {
    return this.table.bytes;
  }

  /** Returns a handle with the semantics of `BlockStore.immutableObject`. Each handle counts as one reader. */
  object(generation: Generation, index: number, volume?: VolumeId): BlockObject {
    const key = `${generation}/${index}`;
    let object = this.objects.get(key);
    if (object === undefined) {
      object = { key, generation, index, fetches: [], handles: 0 };
      this.objects.set(key, object);
    }
    if (++object.handles > 1) this.countExtraHandles(generation, 1);
    this.lastReader = (this.lastReader % MAX_READER) + 1;
    return new CachedObject(this, object, this.open(generation, index, volume), this.lastReader);
  }

  /** Evicts the cached chunks of an object. Its fetches in flight serve only the reads that have joined them. */
  forget(generation: Generation, index: number): void {
    this.table.forget({ generation, index });
    this.objects.get(`${generation}/${index}`)?.fetches.splice(0);
  }

  forgetAll(): void {
    this.table.clear();
    for (const { fetches } of this.objects.values()) fetches.splice(0);
  }

  isShared(generation: Generation): boolean {
    return this.extraHandles.has(generation);
  }

  release(object: OpenObject): void {
    if (--object.handles > 0) this.countExtraHandles(object.generation, -1);
    else this.objects.delete(object.key);
  }

  private countExtraHandles(generation: Generation, change: number): void {
    const count = (this.extraHandles.get(generation) ?? 0) + change;
    if (count === 0) this.extraHandles.delete(generation);
    else this.extraHandles.set(generation, count);
  }
}

/** The state that all handles of one object share. */
interface OpenObject extends ObjectName {
  readonly key: string;
  /** The fetches in flight that have started since the last eviction. */
  readonly fetches: Fetch[];
  handles: number;
}

class CachedObject implements BlockObject {
  readonly generation: Generation;
  readonly index: number;
  private readonly cache: ObjectCache;
  private readonly object: OpenObject;
  /** Each handle has its own, so that the store attributes a fetch to the volume that started it. */
  private readonly stored: BlockObject;
  private readonly reader: number;
  /** The range that the latest reads have covered sequentially. */
  private runStart = 0;
  private runEnd = 0;

  constructor(cache: ObjectCache, object: OpenObject, stored: BlockObject, reader: number) {
    this.generation = object.generation;
    this.index = object.index;
    this.cache = cache;
    this.object = object;
    this.stored = stored;
    this.reader = reader;
  }

  release(): void {
    this.stored.release();
    this.cache.release(this.object);
  }

  read(offset: number, into: Uint8Array, waiter: StoreWaiter): boolean {
    // An empty read checks that the object exists, which requires the store.
    if (into.byteLength === 0) return this.stored.read(offset, into, waiter);
    if (offset !== this.runEnd) this.runStart = offset;
    this.runEnd = offset + into.byteLength;
    const end = Math.ceil(this.runEnd / CHUNK_BYTES);
    const first = this.cache.table.read(this, Math.floor(offset / CHUNK_BYTES), end, this.reader, offset, into);
    if (first === end) return true;
    const read = new PendingRead(this.stored, offset, into, waiter);
    const fetch = this.planFetch(first, end, read, this.readaheadChunks(read));
    // Like the store, complete the read only after its call has returned.
    if (fetch !== null && this.stored.read(fetch.offset, fetch.bytes, fetch))
      process.nextTick(() => fetch.storeDone(null));
    return false;
  }

  /** It neither reads ahead nor caches the gaps: in a sparse object both would be holes. */
  readRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    assert(measureRanges(ranges) > 0, 'a read has a range');
    const fetches: Fetch[] = [];
    const isDone = forEachRange(ranges, waiter, ({ offset, bytes }, each) => {
      const end = Math.ceil((offset + bytes.byteLength) / CHUNK_BYTES);
      const first = this.cache.table.read(this, Math.floor(offset / CHUNK_BYTES), end, this.reader, offset, bytes);
      if (first === end) return true;
      const fetch = this.planFetch(first, end, new PendingRead(this.stored, offset, bytes, each), 0);
      if (fetch !== null) fetches.push(fetch);
      return false;
    });
    if (fetches.length > 0) this.fetchTogether(fetches, waiter.isScan);
    return isDone;
  }

  private fetchTogether(fetches: readonly Fetch[], isScan: boolean | undefined): void {
    const totalBytes = measureRanges(fetches);
    const storeDone = (error: ArchipelagoError | null) => {
      for (const fetch of fetches) fetch.storeDone(error, totalBytes);
    };
    if (this.stored.readRanges(fetches, { isScan, storeDone })) process.nextTick(storeDone, null);
  }

  /**
   * Returns the fetch that the caller must start, or null if those in flight suffice. It reaches from the first missing
   * chunk to the last, because cached chunks in between save no operation.
   */
  private planFetch(from: number, to: number, read: PendingRead, readaheadChunks: number): Fetch | null {
    let first = from;
    let end = to;
    while (first < end && this.provide(first, read)) first++;
    if (first === end) return null;
    while (end - 1 > first && this.provide(end - 1, read)) end--;
    if (end === to) end += readaheadChunks;
    const fetch = new Fetch(this.cache, this.object, this.reader, first, read.bufferFor(first, end));
    fetch.join(read, this.reader);
    this.object.fetches.push(fetch);
    return fetch;
  }

  /** Serves a chunk from the cache or from a fetch in flight. Returns false if neither has it. */
  private provide(chunk: number, read: PendingRead): boolean {
    if (this.cache.table.read(this, chunk, chunk + 1, this.reader, read.offset, read.into) > chunk) return true;
    for (const fetch of this.object.fetches) {
      if (!fetch.covers(chunk)) continue;
      fetch.join(read, this.reader);
      return true;
    }
    return false;
  }

  private readaheadChunks({ offset, into }: PendingRead): number {
    if (into.byteLength >= SMALL_READ_BYTES) return 0;
    return Math.floor(Math.min(MAX_READAHEAD_BYTES, (offset - this.runStart) * READAHEAD_SHARE) / CHUNK_BYTES);
  }
}

/** One read of whole chunks from the store. */
class Fetch implements ObjectRange, StoreWaiter {
  private readonly cache: ObjectCache;
  private readonly object: OpenObject;
  private reader: number;
  private readonly first: number;
  /** This may be the buffer of the first read, which its caller reuses as soon as that read has completed. */
  readonly bytes: Uint8Array;
  private readonly reads: PendingRead[] = [];

  constructor(cache: ObjectCache, object: OpenObject, reader: number, first: number, bytes: Uint8Array) {
    this.cache = cache;
    this.object = object;
    this.reader = reader;
    this.first = first;
    this.bytes = bytes;
  }

  get offset(): number {
    return this.first * CHUNK_BYTES;
  }

  get isScan(): boolean | undefined {
    return this.reads[0]?.waiter.isScan;
  }

  covers(chunk: number): boolean {
    return chunk >= this.first && (chunk - this.first) * CHUNK_BYTES < this.bytes.byteLength;
  }

  /** A read joins once for each of its chunks, all within its call. */
  join(read: PendingRead, reader: number): void {
    if (this.reads.at(-1) === read) return;
    this.reads.push(read);
    read.fetches++;
    if (reader !== this.reader) this.reader = SEVERAL_READERS;
  }

  /** @param operationBytes the size of all fetches that shared the store operation. */
  storeDone(error: ArchipelagoError | null, operationBytes = this.bytes.byteLength): void {
    const { cache, object, first, bytes, reader, reads } = this;
    const { fetches } = object;
    const place = fetches.indexOf(this);
    if (place >= 0) fetches.splice(place, 1);
    if (error === null) {
      // A large fetch is not worth a copy unless its data has other readers.
      const isScan = operationBytes >= SCAN_BYTES && !cache.isShared(object.generation);
      if (place >= 0) cache.table.add(object, first, bytes, reader, isScan);
      for (const read of reads) read.copyFrom(this.offset, bytes);
    }
    for (const read of reads) read.fetchDone(error);
  }
}

/** A read that waits for fetches. */
class PendingRead {
  readonly offset: number;
  readonly into: Uint8Array;
  fetches = 0;
  private readonly stored: BlockObject;
  readonly waiter: StoreWaiter;
  /** The part of `into` that the store fills directly. */
  private direct: Uint8Array | null = null;
  private error: ArchipelagoError | null = null;

  constructor(stored: BlockObject, offset: number, into: Uint8Array, waiter: StoreWaiter) {
    this.stored = stored;
    this.offset = offset;
    this.into = into;
    this.waiter = waiter;
  }

  /** Returns the buffer for a fetch of the chunks from `first` to `end`, exclusive. */
  bufferFor(first: number, end: number): Uint8Array {
    const { into } = this;
    const from = first * CHUNK_BYTES - this.offset;
    const to = end * CHUNK_BYTES - this.offset;
    if (from < 0 || to > into.byteLength) return Buffer.allocUnsafeSlow(to - from);
    this.direct = to - from === into.byteLength ? into : into.subarray(from, to);
    return this.direct;
  }

  /** Copies the overlap with `bytes`, which start at object offset `start`. */
  copyFrom(start: number, bytes: Uint8Array): void {
    if (bytes === this.direct) return;
    const from = Math.max(this.offset, start);
    const to = Math.min(this.offset + this.into.byteLength, start + bytes.byteLength);
    this.into.set(bytes.subarray(from - start, to - start), from - this.offset);
  }

  fetchDone(error: ArchipelagoError | null): void {
    this.error ??= error;
    if (--this.fetches > 0) return;
    const { offset, into, waiter } = this;
    if (this.direct === into || !mayBeBadSector(this.error)) waiter.storeDone(this.error);
    // The error may lie in the readahead, or in the range of another read that shares the fetch.
    else if (this.stored.read(offset, into, waiter)) waiter.storeDone(null);
  }
}
