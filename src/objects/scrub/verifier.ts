/** Reads the data of one object or snapshot at a limited rate, and compares it with its checksums or hashes. */
import { createHash } from 'node:crypto';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import type { BlockStore, ObjectName } from '../../blocker/index.ts';
import { type PageCache, RateLimiter } from '../../mapper/index.ts';
import { readSnapshot } from '../../volume/index.ts';
import type { HashmapCalls, PieceCalls } from '../calls.ts';
import { hashmapPrefix, type SnapshotMap, snapshotMapOf } from '../core/hashmaps.ts';
import { BLOCK_BYTES, hasPieces, type Piece } from '../core/pieces.ts';
import type { ObjectRecord } from '../core/records.ts';
import { AllocatedBlocks, hashBlocks, pageRanges } from '../data/block-hashing.ts';
import { ContentReader } from '../data/content-reader.ts';
import { md5Mismatch } from '../data/conversion.ts';

/** A smaller read counts as this size, which also limits the operations per second. */
const MIN_READ_BYTES = 64 << 10;
/** Shared blocks and maps are read once, as long as no more than this many others lie between their holders. */
const MAX_REMEMBERED = 100_000;
/** The errors of a read that damage can cause. */
const DAMAGE_CODES: readonly string[] = ['corrupt', 'not-found', 'io-error'];

export interface VerifierOptions {
  readonly blockStore: BlockStore;
  readonly pageCache: PageCache;
  readonly index: Pick<PieceCalls, 'pieces' | 'forgetBlock'> & Pick<HashmapCalls, 'hashmapPage'>;
  /** Rejects if the whole store is unreachable. In an unmounted directory, every block would seem to be missing. */
  readonly expectStore: () => Promise<void>;
  readonly bytesPerSecond: number;
  readonly clock: Clock;
}

export interface Verdict {
  /** The first problem, or null. It is damage only if the holder of the data still exists afterwards. */
  readonly problem: string | null;
  /** The damaged blocks, where they are known. */
  readonly blocks: readonly ObjectName[];
  /** Some data has no hash to compare with. */
  readonly isUnhashed: boolean;
}

/** Reports verified bytes, and the offset from which the verification could resume, if it has advanced. */
export type Advance = (bytes: number, resumeOffset: number | null) => void;

const INTACT: Verdict = { problem: null, blocks: [], isUnhashed: false };

export class Verifier {
  private readonly options: VerifierOptions;
  private readonly reader: ContentReader;
  private readonly limiter: RateLimiter;
  private readonly intact = new Set<string>();

  constructor(options: VerifierOptions) {
    this.options = options;
    this.reader = new ContentReader(options);
    this.limiter = new RateLimiter(options.clock, options.bytesPerSecond);
  }

  /** Waits until the rate limit allows a read of this size. */
  admit(bytes: number): Promise<void> {
    return this.limiter.take(Math.max(MIN_READ_BYTES, bytes));
  }

  object(record: ObjectRecord, offset: number, advance: Advance): Promise<Verdict> {
    const map = snapshotMapOf(record);
    if (map !== null) return this.snapshot(map, offset, advance);
    return hasPieces(record) ? this.pieces(record, offset, advance) : this.md5(record, advance);
  }

  /** Continues after a damaged piece, so that every damaged block leaves the hash index. */
  private async pieces(record: ObjectRecord, offset: number, advance: Advance): Promise<Verdict> {
    let problem: string | null = null;
    const blocks: ObjectName[] = [];
    const pieces = this.reader.pieces(record, '');
    for (let start = 0; ; ) {
      const step = await pieces.next().catch((error: unknown) => {
        if (!(error instanceof ArchipelagoError) || error.code !== 'not-found') throw error;
        problem ??= `the list of its blocks is missing from byte ${start} on`;
        return { done: true } as const;
      });
      if (step.done) return { ...INTACT, problem, blocks };
      const { length, block, sha256 } = step.value;
      const error = start < offset ? null : await this.piece(step.value);
      if (error !== null && block !== null) {
        problem ??= describe(error, start);
        blocks.push(block);
        if (sha256 !== null) await this.options.index.forgetBlock({ sha256, block });
      }
      start += length;
      if (start > offset) advance(block === null ? 0 : length, problem === null ? start : null);
    }
  }

  private async piece(piece: Piece): Promise<ArchipelagoError | null> {
    const { block, length, checksums } = piece;
    if (block === null) return null;
    const id = `${block.generation}/${block.index}/${length}/${checksums}`;
    if (this.intact.has(id)) return null;
    const error = await this.attempt(() => this.admit(length).then(() => this.reader.verify(piece)));
    if (error === null) this.remember(id);
    return error;
  }

  /** An object of version 0.3.0. The store reads zeros beyond the end of a block, so the MD5 covers its length too. */
  private async md5(record: ObjectRecord, advance: Advance): Promise<Verdict> {
    const { size, blockBytes, blocks, etag } = record;
    const count = blocks.reduce((sum, run) => sum + run.count, 0);
    if (count !== Math.ceil(size / blockBytes)) return { ...INTACT, problem: `${count} blocks do not fit its length` };
    let md5 = createHash('md5');
    for (let start = 0; start < size; start += blockBytes) {
      const [end, before] = [Math.min(size, start + blockBytes), md5];
      const error = await this.attempt(async () => {
        await this.admit(end - start);
        md5 = before.copy();
        for await (const chunk of this.reader.read(record, start, end)) md5.update(chunk);
      });
      if (error !== null) return { ...INTACT, problem: describe(error, start) };
      advance(end - start, null);
    }
    return size === 0 || md5.digest('hex') === etag ? INTACT : { ...INTACT, problem: md5Mismatch().message };
  }

  /** Stops at the first damaged block. */
  async snapshot({ root, sizeBytes, blockSizeBytes }: SnapshotMap, offset: number, advance: Advance): Promise<Verdict> {
    const map = { root, sizeBytes, blockSizeBytes };
    if (this.intact.has(hashmapPrefix(map))) return INTACT;
    const read = (start: number, end: number) => readSnapshot(map, this.options, start, end);
    const allocated = new AllocatedBlocks(this.options.blockStore, map);
    let isUnhashed = false;
    for (const range of pageRanges(sizeBytes, offset)) {
      const rest = { start: Math.max(offset, range.start), end: range.end };
      const blocks: (typeof rest)[] = [];
      const mapError = await this.attempt(async () => void blocks.push(...(await allocated.within(rest))));
      if (mapError !== null) return { ...INTACT, problem: `its block map is damaged: ${mapError.message}` };
      if (blocks.length === 0) continue;
      const hashes = await this.options.index.hashmapPage({ subject: map, page: range.page });
      if (hashes === null) {
        isUnhashed = true;
        advance(0, null);
        await this.admit(0);
        continue;
      }
      for (const block of blocks) {
        const error = await this.attempt(async () => {
          await this.admit(block.end - block.start);
          for await (const hash of hashBlocks(read, block))
            if (hash !== hashes[(block.start - range.start) / BLOCK_BYTES])
              throw new ArchipelagoError('corrupt', 'a block differs from its hash');
        });
        if (error !== null) return { ...INTACT, problem: describe(error, block.start) };
        advance(block.end - block.start, isUnhashed ? null : block.end);
      }
    }
    if (!isUnhashed && offset === 0) this.remember(hashmapPrefix(map));
    return { ...INTACT, isUnhashed };
  }

  /** Returns the error of a read that fails twice although the store is reachable. Throws other errors. */
  private async attempt(read: () => Promise<void>): Promise<ArchipelagoError | null> {
    for (let isRetry = false; ; isRetry = true) {
      try {
        await read();
        return null;
      } catch (error) {
        if (!(error instanceof ArchipelagoError) || !DAMAGE_CODES.includes(error.code)) throw error;
        await this.options.expectStore();
        if (isRetry) return error;
      }
    }
  }

  private remember(id: string): void {
    if (this.intact.size >= MAX_REMEMBERED) this.intact.clear();
    this.intact.add(id);
  }
}

function describe({ code, message, cause }: ArchipelagoError, offset: number): string {
  const what = `the block at byte ${offset}`;
  // The readers report a missing block as `corrupt`.
  if ((cause instanceof ArchipelagoError ? cause.code : code) === 'not-found') return `${what} is missing`;
  return code === 'corrupt' ? `${what} fails its checksum` : `${what} is unreadable: ${message}`;
}
