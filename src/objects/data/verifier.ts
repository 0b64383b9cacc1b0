/**
 * Reads the data of one object or snapshot at a limited rate, and compares it with its checksums or hashes. It heals
 * the damaged blocks of which it finds an intact copy.
 */
import { createHash } from 'node:crypto';
import { ArchipelagoError, BoundedMap, type Clock, RateLimiter } from '../../base/index.ts';
import type { BlockStore, ObjectName } from '../../blocker/index.ts';
import type { PageCache } from '../../mapper/index.ts';
import type { DamageReport } from '../../registry/index.ts';
import { readSnapshot } from '../../volume/index.ts';
import type { HashmapCalls, PieceCalls } from '../calls.ts';
import { HASHMAP_PAGE_BYTES, hashmapPrefix, type SnapshotMap, snapshotMapOf } from '../core/hashmaps.ts';
import { BLOCK_BYTES, hasPieces, isSameBlock, type Piece } from '../core/pieces.ts';
import type { ObjectRecord } from '../core/records.ts';
import { type Healer, isDamageError, pieceReport } from '../damage/healer.ts';
import { examineRange, type HashedRange, objectsIn } from '../damage/snapshot-ranges.ts';
import { AllocatedBlocks, hashBlocks, pageRanges } from './block-hashing.ts';
import { blockAt, ContentReader, type Pace } from './content-reader.ts';
import { md5Mismatch } from './conversion.ts';
import type { ScanCalls } from './scanned-content.ts';
import { UploadedBlocks } from './uploaded-blocks.ts';

/** A smaller read counts as this size, which also limits the operations per second. */
const MIN_READ_BYTES = 64 << 10;
/** Shared blocks and maps are read once, as long as no more than this many others lie between their holders. */
const MAX_REMEMBERED = 100_000;

export interface VerifierOptions {
  readonly blockStore: BlockStore;
  readonly pageCache: PageCache;
  readonly index: Pick<PieceCalls, 'pieces'> & Pick<HashmapCalls, 'hashmapPage' | 'storeHashmapPage'> & ScanCalls;
  readonly healer: Healer;
  /** Rejects if the whole store is unreachable. In an unmounted directory, every block would seem to be missing. */
  readonly expectStore: () => Promise<void>;
  readonly bytesPerSecond: number;
  /** For a verification at a client's request. */
  readonly pace?: Pace | undefined;
  readonly clock: Clock;
}

export interface Verification {
  /** The first problem, or null. It is damage only if the holder of the data still exists afterwards. */
  readonly problem: string | null;
  /** The blocks for the damage record. */
  readonly blocks: readonly DamageReport[];
  /** Some data has no hash to compare with. */
  readonly isUnhashed: boolean;
}

/** Reports verified bytes, and the offset from which the verification could resume, if it has advanced. */
export type Advance = (bytes: number, resumeOffset: number | null) => void;

const INTACT: Verification = { problem: null, blocks: [], isUnhashed: false };

export class Verifier {
  readonly pace: Pace;
  private readonly options: VerifierOptions;
  private readonly reader: ContentReader;
  private readonly limiter: RateLimiter;
  private readonly uploaded: UploadedBlocks;
  private readonly intact = new BoundedMap<string, true>(MAX_REMEMBERED);

  constructor(options: VerifierOptions) {
    this.options = options;
    this.pace = options.pace ?? ((chunks) => chunks);
    this.reader = new ContentReader(options);
    this.uploaded = new UploadedBlocks(options.index, this.reader);
    this.limiter = new RateLimiter(options.clock, options.bytesPerSecond);
  }

  /** Waits until the rate limit allows a read of this size. */
  admit(bytes: number): Promise<void> {
    return this.limiter.take(Math.max(MIN_READ_BYTES, bytes));
  }

  object(record: ObjectRecord, offset: number, advance: Advance): Promise<Verification> {
    const map = snapshotMapOf(record);
    if (map !== null) return this.snapshot(map, offset, advance);
    return hasPieces(record) ? this.pieces(record, offset, advance) : this.md5(record, advance);
  }

  /** Continues after a damaged piece, so that every damaged block is recorded. */
  private async pieces(record: ObjectRecord, offset: number, advance: Advance): Promise<Verification> {
    let problem: string | null = null;
    const blocks: DamageReport[] = [];
    const pieces = this.reader.pieces(record, '');
    for (let start = 0; ; ) {
      const step = await pieces.next().catch((error: unknown) => {
        if (!(error instanceof ArchipelagoError) || error.code !== 'not-found') throw error;
        problem ??= `the list of its blocks is missing from byte ${start} on`;
        return { done: true } as const;
      });
      if (step.done) return { ...INTACT, problem, blocks };
      const { length, block } = step.value;
      const error = start < offset ? null : await this.piece(step.value);
      if (error !== null && block !== null) {
        problem ??= describe(error, start);
        blocks.push(pieceReport(step.value));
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
    const { healer } = this.options;
    const entry = healer.record.entryOf(block);
    const error = await this.attempt(() => this.admit(length).then(() => this.reader.verify(piece, this.pace)));
    if (error !== null && !(await healer.healFromIndex(pieceReport(piece)))) return error;
    if (entry?.isHealed === false && (piece.sha256 === null || piece.sha256 !== entry.sha256))
      await healer.clear(block);
    if (piece.sha256 !== null) await healer.offer(piece.sha256, block);
    this.intact.set(id, true);
    return null;
  }

  /** An object of version 0.3.0. The store reads zeros beyond the end of a block, so the MD5 covers its length too. */
  private async md5(record: ObjectRecord, advance: Advance): Promise<Verification> {
    const { size, blockBytes, blocks, etag } = record;
    const count = blocks.reduce((sum, run) => sum + run.count, 0);
    if (count !== Math.ceil(size / blockBytes)) return { ...INTACT, problem: `${count} blocks do not fit its length` };
    const reportAt = (start: number) => ({ ...blockAt(record, start).piece.block!, sha256: null, failedDigest: etag });
    const { healer } = this.options;
    const recorded: ObjectName[] = [];
    let md5 = createHash('md5');
    for (let start = 0; start < size; start += blockBytes) {
      if (healer.record.isDamaged(reportAt(start))) recorded.push(reportAt(start));
      const [end, before] = [Math.min(size, start + blockBytes), md5];
      const error = await this.attempt(async () => {
        await this.admit(end - start);
        md5 = before.copy();
        for await (const chunk of this.pace(this.reader.read(record, start, end))) md5.update(chunk);
      });
      if (error !== null) return { ...INTACT, problem: describe(error, start), blocks: [reportAt(start)] };
      advance(end - start, null);
    }
    if (size > 0 && md5.digest('hex') !== etag) {
      const all = Array.from({ length: count }, (_, place) => reportAt(place * blockBytes));
      return { ...INTACT, problem: md5Mismatch().message, blocks: all };
    }
    for (const block of recorded) {
      await this.admit(blockBytes);
      await healer.clear(block);
      advance(0, null);
    }
    return INTACT;
  }

  async snapshot(
    { root, sizeBytes, blockSizeBytes }: SnapshotMap,
    offset: number,
    advance: Advance,
  ): Promise<Verification> {
    const map = { root, sizeBytes, blockSizeBytes };
    if (this.intact.has(hashmapPrefix(map))) return INTACT;
    const allocated = new AllocatedBlocks(this.options.blockStore, map);
    let isUnhashed = false;
    let problem: string | null = null;
    const damaged: DamageReport[] = [];
    for (const range of pageRanges(sizeBytes, offset)) {
      const rest = { start: Math.max(offset, range.start), end: range.end };
      const blocks: (typeof rest)[] = [];
      const mapError = await this.attempt(async () => void blocks.push(...(await allocated.within(rest))));
      if (mapError !== null)
        return { ...INTACT, problem: `its block map is damaged: ${mapError.message}`, blocks: damaged };
      if (blocks.length === 0) continue;
      const hashes = await this.options.index.hashmapPage({ subject: map, page: range.page });
      if (hashes === null) {
        isUnhashed = true;
        advance(0, null);
        await this.admit(0);
        continue;
      }
      for (const block of blocks) {
        const sha256 = hashes[(block.start - range.start) / BLOCK_BYTES]!;
        const verdict = await this.range({ ...block, map, sha256 }, advance);
        problem ??= verdict.problem;
        damaged.push(...verdict.blocks);
        advance(block.end - block.start, isUnhashed || problem !== null ? null : block.end);
      }
    }
    if (problem !== null) return { ...INTACT, problem, blocks: damaged };
    if (!isUnhashed && offset === 0) this.intact.set(hashmapPrefix(map), true);
    return { ...INTACT, isUnhashed };
  }

  private async range(range: HashedRange, advance: Advance): Promise<Verification> {
    const { blockStore, healer } = this.options;
    const error = await this.attempt(async () => {
      await this.admit(range.end - range.start);
      const read = (start: number, end: number) => this.pace(readSnapshot(range.map, this.options, start, end));
      for await (const hash of hashBlocks(read, range))
        if (hash !== range.sha256) throw new ArchipelagoError('corrupt', 'a block differs from its hash');
    });
    if (error === null) return this.useIntact(range).then(() => INTACT);
    const pace = () => this.admit(0).then(() => advance(0, null));
    const found = await examineRange(blockStore, healer, range, (block) => this.uploaded.has(block, pace));
    if (typeof found === 'string') return this.correctHash(range, found).then(() => INTACT);
    // Without a record, the block may be a restored one whose snapshot was hashed during the damage.
    if (healer.record.isComplete && found.length === 1 && (await healer.healFromIndex(found[0]!))) return INTACT;
    return { ...INTACT, problem: describe(error, range.start), blocks: found };
  }

  /** Clears the blocks that had failed this very hash, and heals those that should have the same content. */
  private async useIntact(range: HashedRange): Promise<void> {
    const { blockStore, healer } = this.options;
    const entries = healer.record.withDigest(range.sha256);
    if (entries.length === 0) return;
    const names = (await objectsIn(blockStore, range)).flat();
    const isCleared = (entry: DamageReport) => entry.sha256 === null && names.some((name) => isSameBlock(name, entry));
    await healer.record.markHealed(entries.filter(isCleared));
    if (names.length === 1) await healer.offer(range.sha256, names[0]!);
  }

  private async correctHash({ map: subject, start, sha256 }: HashedRange, right: string): Promise<void> {
    const { index } = this.options;
    const [page, place] = [Math.floor(start / HASHMAP_PAGE_BYTES), (start % HASHMAP_PAGE_BYTES) / BLOCK_BYTES];
    const stored = right === sha256 ? null : await index.hashmapPage({ subject, page });
    if (stored !== null)
      await index.storeHashmapPage({ subject, page, hashes: stored.with(place, right), corrects: place });
  }

  /** Returns the error of a read that fails twice although the store is reachable. Throws other errors. */
  private async attempt(read: () => Promise<void>): Promise<ArchipelagoError | null> {
    for (let isRetry = false; ; isRetry = true) {
      try {
        await read();
        return null;
      } catch (error) {
        if (!isDamageError(error)) throw error;
        await this.options.expectStore();
        if (isRetry) return error;
      }
    }
  }
}

function describe({ code, message, cause }: ArchipelagoError, offset: number): string {
  const what = `the block at byte ${offset}`;
  // The readers report a missing block as `corrupt`.
  if ((cause instanceof ArchipelagoError ? cause.code : code) === 'not-found') return `${what} is missing`;
  return code === 'corrupt' ? `${what} fails its checksum` : `${what} is unreadable: ${message}`;
}
