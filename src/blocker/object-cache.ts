/**
 * An LRU cache of parts of immutable block objects. All volumes of a process share it, so the clones of one base image
 * read it once. Concurrent reads of a missing part share one fetch. The cache is for drivers of network stores; a local
 * store has the kernel's page cache.
 */
import type { ArchipelagoError, Generation } from '../base/index.ts';
import type { BlockObject, StoreWaiter } from './store.ts';

/** The sub-block size at the default block size. A partial block reads its base in these units. */
const PART_BYTES = 64 * 1024;
/** The maximum number of adjacent missing parts that are fetched in one read. */
const MAX_RUN = 16;

/** A node of the LRU list. While `bytes` is null the part is being fetched, and is not in the list to be evicted. */
interface Part {
  readonly object: CachedObject;
  readonly number: number;
  bytes: Uint8Array | null;
  readonly waiting: PendingRead[];
  older: Part | null;
  newer: Part | null;
}

export class ObjectCache {
  private readonly open: (generation: Generation, index: number) => BlockObject;
  private readonly limitBytes: number;
  private readonly objects = new Map<string, CachedObject>();
  private oldest: Part | null = null;
  private newest: Part | null = null;
  private usedBytes = 0;

  /** @param limitBytes the limit for cached parts. Fetches in flight do not count towards it. */
  constructor(limitBytes: number, open: (generation: Generation, index: number) => BlockObject) {
    this.limitBytes = limitBytes;
    this.open = open;
  }

  get bytes(): number {
    return this.usedBytes;
  }

  /** Returns a handle with the semantics of `BlockStore.immutableObject`. */
  object(generation: Generation, index: number): BlockObject {
    const key = `${generation}/${index}`;
    let object = this.objects.get(key);
    if (object === undefined) {
      object = new CachedObject(this, this.open(generation, index), () => this.objects.delete(key));
      this.objects.set(key, object);
    }
    object.holders++;
    return object;
  }

  /** Evicts the cached parts of a removed object. */
  forget(generation: Generation, index: number): void {
    for (const part of this.objects.get(`${generation}/${index}`)?.kept() ?? []) this.drop(part);
  }

  /** Marks a part as the most recently used. */
  touch(part: Part): void {
    if (part === this.newest) return;
    this.unlink(part);
    this.append(part);
  }

  keep(part: Part): void {
    this.append(part);
    this.usedBytes += PART_BYTES;
    while (this.usedBytes > this.limitBytes && this.oldest !== null) this.drop(this.oldest);
  }

  private drop(part: Part): void {
    this.unlink(part);
    this.usedBytes -= PART_BYTES;
    part.object.forget(part);
  }

  private append(part: Part): void {
    part.older = this.newest;
    if (this.newest === null) this.oldest = part;
    else this.newest.newer = part;
    this.newest = part;
  }

  private unlink(part: Part): void {
    if (part.older === null) this.oldest = part.newer;
    else part.older.newer = part.newer;
    if (part.newer === null) this.newest = part.older;
    else part.newer.older = part.older;
    part.older = null;
    part.newer = null;
  }
}

/** The state of one object, shared by all its handles. It lives as long as it has holders or cached parts. */
class CachedObject implements BlockObject {
  readonly generation: Generation;
  readonly index: number;
  holders = 0;
  private readonly cache: ObjectCache;
  private readonly stored: BlockObject;
  private readonly gone: () => void;
  private readonly parts = new Map<number, Part>();

  constructor(cache: ObjectCache, stored: BlockObject, gone: () => void) {
    this.cache = cache;
    this.stored = stored;
    this.generation = stored.generation;
    this.index = stored.index;
    this.gone = gone;
  }

  release(): void {
    this.holders--;
    this.endWhenUnused();
  }

  kept(): Part[] {
    return [...this.parts.values()].filter(({ bytes }) => bytes !== null);
  }

  forget(part: Part): void {
    this.parts.delete(part.number);
    this.endWhenUnused();
  }

  private endWhenUnused(): void {
    if (this.holders > 0 || this.parts.size > 0) return;
    this.gone();
    this.stored.release();
  }

  read(offset: number, into: Uint8Array, waiter: StoreWaiter): boolean {
    // An empty read checks that the object exists, which requires the store.
    if (into.byteLength === 0) return this.stored.read(offset, into, waiter);
    const first = Math.floor(offset / PART_BYTES);
    const last = Math.floor((offset + into.byteLength - 1) / PART_BYTES);
    for (let number = first; number <= last; number++) {
      const part = this.parts.get(number);
      if (part === undefined || part.bytes === null) {
        this.readMissing(first, last, new PendingRead(offset, into, waiter));
        return false;
      }
    }
    for (let number = first; number <= last; number++) {
      const part = this.parts.get(number) as Part;
      this.cache.touch(part);
      copyPart(part.bytes as Uint8Array, number, offset, into);
    }
    return true;
  }

  private readMissing(first: number, last: number, read: PendingRead): void {
    let run: Part[] = [];
    for (let number = first; number <= last; number++) {
      let part = this.parts.get(number);
      const missing = part === undefined;
      if (part === undefined) {
        part = { object: this, number, bytes: null, waiting: [], older: null, newer: null };
        this.parts.set(number, part);
        run.push(part);
      }
      if (run.length > 0 && (!missing || run.length === MAX_RUN)) {
        this.fetch(run);
        run = [];
      }
      if (part.bytes === null) read.waitFor(part);
      else copyPart(part.bytes, number, read.offset, read.into);
    }
    if (run.length > 0) this.fetch(run);
  }

  private fetch(run: readonly Part[]): void {
    const bytes = Buffer.allocUnsafeSlow(run.length * PART_BYTES);
    const ended = (error: ArchipelagoError | null) => this.fetched(run, bytes, error);
    // Like the store, complete the read only after its call has returned.
    if (this.stored.read((run[0] as Part).number * PART_BYTES, bytes, { storeDone: ended }))
      process.nextTick(ended, null);
  }

  private fetched(run: readonly Part[], bytes: Uint8Array, error: ArchipelagoError | null): void {
    for (const [at, part] of run.entries()) {
      if (error !== null) {
        this.parts.delete(part.number);
      } else {
        const piece = bytes.subarray(at * PART_BYTES, (at + 1) * PART_BYTES);
        // Copy the part: a view would keep the buffer of the whole run alive.
        part.bytes = run.length === 1 ? piece : Uint8Array.from(piece);
        this.cache.keep(part);
      }
      for (const read of part.waiting.splice(0)) read.partDone(part, error);
    }
    if (error !== null) this.endWhenUnused();
  }
}

/** A read that is waiting for some of its parts to be fetched. */
class PendingRead {
  readonly offset: number;
  readonly into: Uint8Array;
  private readonly waiter: StoreWaiter;
  private pending = 0;
  private error: ArchipelagoError | null = null;

  constructor(offset: number, into: Uint8Array, waiter: StoreWaiter) {
    this.offset = offset;
    this.into = into;
    this.waiter = waiter;
  }

  waitFor(part: Part): void {
    this.pending++;
    part.waiting.push(this);
  }

  partDone({ bytes, number }: Part, error: ArchipelagoError | null): void {
    this.error ??= error;
    if (bytes !== null) copyPart(bytes, number, this.offset, this.into);
    if (--this.pending === 0) this.waiter.storeDone(this.error);
  }
}

/** Copies the overlap between a part and the read that starts at object offset `offset`. */
function copyPart(bytes: Uint8Array, number: number, offset: number, into: Uint8Array): void {
  const start = number * PART_BYTES;
  const from = Math.max(offset, start);
  const to = Math.min(offset + into.byteLength, start + PART_BYTES);
  into.set(bytes.subarray(from - start, to - start), from - offset);
}
