/** Fetches the data of a backup that a volume lacks. */
import type { LostRange } from '../../api/backups/restore-views.ts';
import { ArchipelagoError, forEachBounded, freeBuffer, Semaphore } from '../../base/index.ts';
import { ChunkCache } from '../chunks/cache.ts';
import { ChunkReader } from '../chunks/reader.ts';
import type { TargetContext } from '../context.ts';
import { regionOf } from '../layers/format.ts';
import { type SourceRange, subtract, wholeChunk } from '../layers/overlay.ts';
import { readHeader } from '../manifest.ts';
import { chunkLength, totalLength } from '../table.ts';
import { hasCode } from '../target/errors.ts';
import type { Target } from '../target/target.ts';
import { chunkKeyOf, type StoredDisk, sourceRangesIn } from './reading.ts';

/** In the place of a hash in the table of a volume: the chunk may have any data. */
export const UNKNOWN = '';

/** Their packs, with those that are read ahead, fit into the cache. */
const PARALLEL_REGIONS = 4;
const PACKS_AHEAD = 8;
const PARALLEL_WRITES = 8;

/** Receives verified data within one chunk, which is valid until the promise resolves. */
type Write = (offsetBytes: number, data: Uint8Array) => Promise<void>;

interface FetchOptions {
  /** What the volume has already, in chunks of the same size. */
  readonly present?: StoredDisk | undefined;
  /** Receives each range without an intact file, which is written as zeros. Without it, such a range fails the call. */
  readonly onLoss?: ((range: LostRange, problem: string) => void) | undefined;
  /** Receives the length of the chunks that are complete, whether they were fetched or not. */
  onDone?(bytes: number): void;
}

/** Writes the chunks in the table of a backup, in any order. An unavailable target always fails the call. */
export function readBackup(disk: StoredDisk, context: TargetContext, write: Write, options: FetchOptions = {}) {
  return new Fetcher(disk, context, write, options).run();
}

class Fetcher {
  private readonly disk: StoredDisk;
  private readonly context: TargetContext;
  private readonly write: Write;
  private readonly options: FetchOptions;
  private readonly changed: readonly number[];
  private readonly reader: ChunkReader;
  private readonly packs: ChunkCache;
  /** The regions of `present` whose layers are unreadable. */
  private readonly unreadable = new Set<number>();

  constructor(disk: StoredDisk, context: TargetContext, write: Write, options: FetchOptions) {
    const { present } = options;
    this.disk = disk;
    this.context = context;
    this.write = write;
    this.options = options;
    this.changed = [...disk.table.keys()].filter(
      (index) => !present || chunkKeyOf(present, index) !== chunkKeyOf(disk, index),
    );
    // If a chunk differs only by its layers, its file in the table is not read.
    const fetched = this.changed.filter((index) => present?.table.get(index) !== disk.table.get(index));
    this.reader = new ChunkReader(context, fetched.length);
    this.packs = new ChunkCache(this.reader);
  }

  async run(): Promise<void> {
    const { header, table, layers } = this.disk;
    this.options.onDone?.(totalLength(header, table.keys()) - totalLength(header, this.changed));
    const parallel = await this.reader.parallelReads(header.chunkSize);
    const { plain = [], layered = [] } = Object.groupBy(this.changed, (index) =>
      layers?.refsAt(index).length ? 'layered' : 'plain',
    );
    await forEachBounded(plain, parallel, (index) => this.fetch(index, [wholeChunk(header, index, table.get(index)!)]));
    const slots = new Semaphore(parallel);
    const regions = Map.groupBy(layered, (index) => regionOf(header, index)).values();
    await forEachBounded(regions, PARALLEL_REGIONS, (indexes) => this.fetchRegion(indexes, parallel, slots));
  }

  /** A layer has its pages in the order of the chunks, so each of its packs is read once. */
  private async fetchRegion(indexes: readonly number[], parallel: number, slots: Semaphore): Promise<void> {
    const plans: { index: number; ranges: SourceRange[]; knownPacks: number }[] = [];
    const packs = new Map<string, number>();
    try {
      for (const index of indexes) {
        const ranges = subtract(await sourceRangesIn(this.disk, index), await this.presentIn(index));
        for (const range of ranges) if (this.isInPack(index, range)) packs.set(range.hash, range.sourceLength);
        plans.push({ index, ranges, knownPacks: packs.size });
      }
    } catch (error) {
      if (!hasCode(error, 'corrupt')) throw error;
      // Without the layer, any page of the region may be outdated.
      return forEachBounded(indexes, parallel, async (index) => {
        const hole = wholeChunk(this.disk.header, index, null);
        await this.lose([hole], error.message);
        await this.fetch(index, [hole]);
      });
    }
    const ahead = [...packs];
    let requested = 0;
    await forEachBounded(plans, parallel, ({ index, ranges, knownPacks }) =>
      slots.run(() => {
        // The chunk that needs a pack gets its error.
        for (; requested < Math.min(knownPacks + PACKS_AHEAD, ahead.length); requested++)
          void Promise.allSettled([this.packs.read(...ahead[requested]!)]);
        return this.fetch(index, ranges);
      }),
    );
  }

  private async presentIn(index: number): Promise<SourceRange[]> {
    const { present } = this.options;
    const region = regionOf(this.disk.header, index);
    if (present === undefined || present.table.get(index) === UNKNOWN || this.unreadable.has(region)) return [];
    if (!present.table.has(index)) return [wholeChunk(this.disk.header, index, null)];
    return sourceRangesIn(present, index).catch((error: unknown) => {
      // The backup that the volume was filled from may have been pruned since.
      if (!hasCode(error, 'corrupt')) throw error;
      this.unreadable.add(region);
      return [];
    });
  }

  private isInPack(index: number, range: SourceRange): range is SourceRange & { hash: string } {
    const isInPlace = range.offset - range.sourceOffset === index * this.disk.header.chunkSize;
    return range.hash !== null && !(isInPlace && range.hash === this.disk.table.get(index));
  }

  private async fetch(index: number, ranges: readonly SourceRange[]): Promise<void> {
    const { header } = this.disk;
    this.context.signal.throwIfAborted();
    const [start, length] = [index * header.chunkSize, chunkLength(header, index)];
    const { own = [], other = [] } = Object.groupBy(ranges, (range) =>
      range.hash === null || this.isInPack(index, range) ? 'other' : 'own',
    );
    const chunk = await this.readOwn(index, own);
    for (const [hash, ofPack] of Map.groupBy(other, (range) => range.hash)) {
      const pack = hash === null ? null : await this.packs.read(hash, ofPack[0]!.sourceLength);
      if (typeof pack === 'string') await this.lose(ofPack, pack);
      for (const { offset, length, sourceOffset } of ofPack) {
        const part = chunk.subarray(offset - start, offset - start + length);
        if (Buffer.isBuffer(pack)) pack.copy(part, 0, sourceOffset);
        else part.fill(0);
      }
    }
    const runs = joinRanges(ranges);
    await forEachBounded(runs, Math.min(runs.length, PARALLEL_WRITES), ({ offset, length }) =>
      this.write(offset, chunk.subarray(offset - start, offset - start + length)),
    );
    freeBuffer(chunk);
    this.options.onDone?.(length);
  }

  /** Returns a buffer for the whole chunk, in which these ranges have their data. */
  private async readOwn(index: number, ranges: readonly SourceRange[]): Promise<Buffer> {
    const { header, table } = this.disk;
    const length = header.id === undefined ? header.chunkSize : chunkLength(header, index);
    if (ranges.length === 0) return Buffer.allocUnsafe(length);
    const data = await this.reader.read(table.get(index)!, length);
    if (typeof data !== 'string') return data;
    await this.lose(ranges, data);
    return Buffer.alloc(length);
  }

  private async lose(ranges: readonly SourceRange[], cause: string): Promise<void> {
    const { target } = this.context;
    const { id } = this.disk.header;
    await expectPresent(target, id);
    const problem = `${cause} (offset ${ranges[0]!.offset})`;
    if (this.options.onLoss === undefined)
      throw new ArchipelagoError('corrupt', `cannot restore backup ${id} from ${target.name}: ${problem}`, {
        hint: '`archipelago backup verify` shows which backups are intact; --i-accept-loss restores the rest',
      });
    for (const { offset, length } of ranges) this.options.onLoss({ offset, length }, problem);
  }
}

/** Sorts ranges that do not overlap, and joins the adjacent ones. */
export function joinRanges(ranges: readonly LostRange[]): LostRange[] {
  const joined: LostRange[] = [];
  for (const { offset, length } of ranges.toSorted((a, b) => a.offset - b.offset)) {
    const last = joined.at(-1);
    if (last !== undefined && last.offset + last.length === offset) last.length += length;
    else joined.push({ offset, length });
  }
  return joined;
}

/** In a target that was unmounted, and in a removed backup, all chunks appear to be lost. */
async function expectPresent(target: Target, id: string | undefined): Promise<void> {
  if (id !== undefined && (await readHeader(target, id)) !== null) return;
  if ((await target.identity.read()) === null)
    throw new ArchipelagoError('unavailable', `the target ${target.name} has disappeared during the restore`, {
      hint: 'check that its file system is mounted, and repeat the restore',
    });
  if (id !== undefined)
    throw new ArchipelagoError('not-found', `backup ${id} was removed from ${target.name} during the restore`);
}
