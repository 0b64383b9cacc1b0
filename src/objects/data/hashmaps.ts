/**
 * The hashmap of any object or snapshot. If no pieces have it, it is computed at the first request and stored in the
 * object index. Requests for the same page or conversion share one computation, which outlives them.
 */
import { ArchipelagoError, Windows } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import type { PageCache } from '../../mapper/index.ts';
import { readSnapshot } from '../../volume/index.ts';
import { AccountOverload } from '../account-overload.ts';
import type { HashmapCalls } from '../calls.ts';
import { MerkleHash } from '../core/hashes.ts';
import { type HashmapSubject, type SnapshotMap, snapshotMapOf } from '../core/hashmaps.ts';
import type { ObjectKey } from '../core/keys.ts';
import type { ByteRange } from '../core/manifests.ts';
import { BLOCK_BYTES, hasPieces, ZERO_HASH } from '../core/pieces.ts';
import type { ObjectRecord } from '../core/records.ts';
import { isDamageError } from '../damage/healer.ts';
import { AllocatedBlocks, hashBlocks, pageRanges, type RangeReader, zeroHashes } from './block-hashing.ts';
import { inTurns, type TakeTurn } from './content-reader.ts';
import { convert, splitHashes } from './conversion.ts';
import type { ObjectData } from './object-data.ts';
import type { LargeObject, StoredObject } from './stored-object.ts';

/** Each computation has a few buffers of at most one block. Further computations wait. */
const MAX_RUNNING = 32;
const MAX_RUNNING_PER_ACCOUNT = MAX_RUNNING / 2;
/** Includes those that wait. Further requests of the account fail with `unavailable`. */
const MAX_PER_ACCOUNT = 32;

/** The account that is charged for a computation. */
interface Payer {
  readonly account: string;
  readonly takeTurn?: TakeTurn | undefined;
}

const OPERATOR: Payer = { account: '' };

export interface HashmapPagesOptions {
  readonly blockStore: BlockStore;
  readonly pageCache: PageCache;
  readonly index: Pick<HashmapCalls, 'hashmapPage' | 'storeHashmapPage'>;
}

/** Runs computations, one for each key at a time. */
class Computations<Result> {
  private readonly admitted = new Map<string, { readonly account: string; readonly result: Promise<Result> }>();
  private readonly accountWindows = new Windows<string>(() => MAX_RUNNING_PER_ACCOUNT);
  private readonly gatewayWindow = new Windows<null>(() => MAX_RUNNING);

  share(account: string, key: unknown, compute: () => Promise<Result>): Promise<Result> {
    const name = JSON.stringify(key);
    const shared = this.admitted.get(name);
    if (shared !== undefined) return shared.result;
    if ([...this.admitted.values()].filter((each) => each.account === account).length >= MAX_PER_ACCOUNT)
      throw new AccountOverload(`this gateway is computing ${MAX_PER_ACCOUNT} hashmaps for account ${account} already`);
    const result = this.accountWindows
      .run(account, () => this.gatewayWindow.run(null, compute))
      .finally(() => this.admitted.delete(name));
    this.admitted.set(name, { account, result });
    return result;
  }
}

/** The hashmaps that the object index stores in pages. */
export class HashmapPages {
  /** The number of computed pages that a full store has refused. */
  unstoredPages = 0;
  private readonly options: HashmapPagesOptions;
  private readonly computations = new Computations<readonly string[]>();

  constructor(options: HashmapPagesOptions) {
    this.options = options;
  }

  async *ofSnapshot(snapshot: SnapshotMap, payer: Payer): AsyncGenerator<string> {
    for await (const { range, hashes } of this.pagesOf(snapshot, payer)) yield* hashes ?? zeroHashes(range);
  }

  /** Returns the Merkle hash of a snapshot. A page of holes costs almost nothing. */
  async merkleHashOf(snapshot: SnapshotMap, progress: (offset: number) => void): Promise<string> {
    const merkle = new MerkleHash();
    let holes = 0;
    for await (const { range, hashes } of this.pagesOf(snapshot, OPERATOR, progress)) {
      if (hashes === null) holes += Math.ceil((range.end - range.start) / BLOCK_BYTES);
      else {
        merkle.add(ZERO_HASH, holes);
        holes = 0;
        for (const hash of hashes) merkle.add(hash);
      }
      progress(range.end);
    }
    merkle.add(ZERO_HASH, holes);
    return merkle.digest();
  }

  /**
   * Holes are not read. A page of holes is not stored, and has null for its hashes. `progress` receives the offset of
   * each data block.
   */
  private async *pagesOf(snapshot: SnapshotMap, payer: Payer, progress?: (offset: number) => void) {
    const { root, sizeBytes, blockSizeBytes } = snapshot;
    const map = { root, sizeBytes, blockSizeBytes };
    const read: RangeReader = (start, end) => inTurns(readSnapshot(map, this.options, start, end), payer.takeTurn);
    const allocated = new AllocatedBlocks(this.options.blockStore, map);
    for (const range of pageRanges(sizeBytes)) {
      const blocks = await allocated.within(range);
      const compute = async () => {
        const hashes = zeroHashes(range);
        for (const block of blocks) {
          progress?.(block.start);
          for await (const hash of hashBlocks(read, block)) hashes[(block.start - range.start) / BLOCK_BYTES] = hash;
        }
        return hashes;
      };
      yield { range, hashes: blocks.length === 0 ? null : await this.page(payer, map, range.page, compute) };
    }
  }

  async *ofContent(
    subject: HashmapSubject,
    object: Pick<StoredObject, 'bytes' | 'read'>,
    payer: Payer,
  ): AsyncGenerator<string> {
    const read: RangeReader = (start, end) => inTurns(object.read(start, end), payer.takeTurn);
    const compute = async (range: ByteRange) => {
      const hashes: string[] = [];
      for await (const hash of hashBlocks(read, range)) hashes.push(hash);
      return hashes;
    };
    for (const range of pageRanges(object.bytes))
      yield* await this.page(payer, subject, range.page, () => compute(range));
  }

  private async page({ account }: Payer, subject: HashmapSubject, page: number, compute: () => Promise<string[]>) {
    const { index } = this.options;
    const stored = await index.hashmapPage({ subject, page });
    if (stored !== null) return stored;
    return this.computations.share(account, [subject, page], async () => {
      const hashes = await compute();
      return index.storeHashmapPage({ subject, page, hashes }).catch((error: unknown) => {
        // A full store still serves the hashmap.
        if (!(error instanceof ArchipelagoError) || error.code !== 'no-space') throw error;
        this.unstoredPages++;
        return hashes;
      });
    });
  }
}

export class Hashmaps {
  private readonly data: Pick<ObjectData, 'assemble' | 'healer' | 'reader' | 'verify'>;
  private readonly index: HashmapCalls;
  private readonly pages: HashmapPages;
  private readonly conversions = new Computations<Buffer>();

  constructor(options: HashmapPagesOptions & { readonly index: HashmapCalls }, data: Hashmaps['data']) {
    this.data = data;
    this.index = options.index;
    this.pages = new HashmapPages(options);
  }

  /** Yields the hash of each block in hex. Any of them may take minutes. */
  async *of(
    { account, container, name }: ObjectKey,
    object: StoredObject,
    payer: Payer = { account },
  ): AsyncGenerator<string> {
    const { data } = this;
    const { record, large } = object;
    const key = { account, container, name };
    const map = object.snapshotMap ?? (record && snapshotMapOf(record));
    if (map) yield* this.pages.ofSnapshot(map, payer);
    else if (record?.merkle !== undefined) for await (const { sha256 } of data.reader.pieces(record, '')) yield sha256!;
    else if (record !== undefined && (await this.isEven(record)))
      yield* splitHashes(
        await this.conversions.share(payer.account, record.upload, () =>
          this.convert(key, record, object, payer.takeTurn),
        ),
      );
    else if (large !== undefined && (await hasEvenSegments(large)))
      for await (const segment of large.segments()) yield* this.of(segment.key!, segment.object, payer);
    else yield* this.pages.ofContent(contentIdOf(key, object), object, payer);
  }

  private async convert(key: ObjectKey, record: ObjectRecord, object: StoredObject, takeTurn: Payer['takeTurn']) {
    const { data, index } = this;
    try {
      return await convert({ data, index, takeTurn }, key, record);
    } catch (error) {
      // The client will replace the object. Only the record then shows which blocks of its clones are damaged.
      if (isDamageError(error) && data.healer.record.isComplete)
        await data.verify(
          object,
          () => undefined,
          (chunks) => inTurns(chunks, takeTurn),
        );
      throw error;
    }
  }

  /** Yields the hashes that `of` has stored in pages, each with its range. It reads no data. */
  async *stored(key: ObjectKey, object: StoredObject): AsyncGenerator<ByteRange & { readonly sha256: string }> {
    const subject = object.snapshotMap ?? (object.record && snapshotMapOf(object.record)) ?? contentIdOf(key, object);
    for (const range of pageRanges(object.bytes)) {
      const hashes = (await this.index.hashmapPage({ subject, page: range.page })) ?? [];
      for (const [place, sha256] of hashes.entries()) {
        const start = range.start + place * BLOCK_BYTES;
        yield { sha256, start, end: Math.min(range.end, start + BLOCK_BYTES) };
      }
    }
  }

  private async isEven(record: ObjectRecord): Promise<boolean> {
    if (!hasPieces(record)) return record.blockBytes === BLOCK_BYTES;
    let offset = 0;
    for await (const { length } of this.data.reader.pieces(record, '')) {
      if (offset % BLOCK_BYTES !== 0) return false;
      offset += length;
    }
    return true;
  }
}

function contentIdOf({ account, container, name }: ObjectKey, { record, large, etag, bytes }: StoredObject) {
  return {
    account,
    container,
    name,
    upload: (record ?? large?.manifest.record)?.upload ?? '',
    tag: `${etag}/${bytes}`,
  };
}

/**
 * Whether the hashmap is the concatenation of the segments' hashmaps. All segments are opened in either case, so a
 * client that may not read one of them does not get a stored hashmap.
 */
async function hasEvenSegments(large: LargeObject): Promise<boolean> {
  let [offset, isEven] = [0, true];
  for await (const { key, object, start, end } of large.segments()) {
    isEven &&= key !== null && end - start === object.bytes && offset % BLOCK_BYTES === 0;
    offset += end - start;
  }
  return isEven;
}
