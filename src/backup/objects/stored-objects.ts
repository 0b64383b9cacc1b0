/** Reads the rows and the data of a backup. Damage becomes gaps among the rows, and never looks like absence. */
import { ArchipelagoError, BoundedMap, collect, forEachBounded } from '../../base/index.ts';
import { ChunkReader } from '../chunks/reader.ts';
import { PARALLEL_REQUESTS, type TargetContext } from '../context.ts';
import {
  END_OF_KEYS,
  includesKey,
  type KeyRange,
  overlaps,
  type Part,
  readParts,
  readSection,
  type Section,
} from './parts.ts';
import { pathOf } from './problems.ts';
import type { PieceData } from './protocol.ts';
import { CHUNK_BYTES, hashesOf, isPacked, parseSortKey, type RowOf, type StoredRow, sortKeyOf } from './rows.ts';

/** The packs of different runs interleave in key order. */
const CACHED_PACK_BYTES = 96 << 20;
const SECTIONS_AT_ONCE = 4;

/** A section of which only the keys in the range count, or a range whose rows are lost. */
type Extent = Section | (KeyRange & { readonly problem: string });

export class StoredObjects {
  /** The number of chunks that a restore of everything reads. */
  chunkCount = 0;
  /** The first key that an interrupted backup has not stored completely. Undefined if a manifest is unreadable. */
  private cutShortAt: string | undefined;
  private readonly context: TargetContext;
  private readonly reader: ChunkReader;
  private readonly extents: Extent[] = [];
  private readonly packs = new BoundedMap<string, Buffer | string>(CACHED_PACK_BYTES, ({ length }) => length + 256);

  private constructor(context: TargetContext) {
    this.context = context;
    this.reader = new ChunkReader(context);
  }

  /** A later series in `ids` supplies only the keys that the earlier ones have not reached. */
  static async open(ids: readonly string[], context: TargetContext): Promise<StoredObjects> {
    const stored = new StoredObjects(context);
    if (ids.length === 0) return stored;
    const parts = await readParts(ids, stored.reader, context);
    await stored.join(parts);
    if (parts.length < new Set(ids).size) stored.cutShortAt = undefined;
    return stored;
  }

  /** Returns the key at which the backup has stopped. What follows then no longer counts as a gap. */
  dropUnreachedKeys(): string {
    if (this.cutShortAt !== undefined) this.extents.pop();
    return this.cutShortAt ?? END_OF_KEYS;
  }

  /**
   * Yields the rows in any of the ranges, and the gaps that extend into one, in key order. The caller may advance the
   * start of a range meanwhile, which skips the sections that have not been read yet.
   */
  async *rows(ranges: readonly KeyRange[], extents: readonly Extent[] = this.extents): AsyncGenerator<StoredRow> {
    for (let place = 0; place < extents.length; ) {
      this.context.signal.throwIfAborted();
      const reads: Promise<StoredRow[]>[] = [];
      for (; place < extents.length && reads.length < SECTIONS_AT_ONCE; place++) {
        const [extent, next] = [extents[place]!, extents[place + 1]?.from];
        if (ranges.some((range) => overlaps(extent, range) || startsBetween(range, extent.to, next)))
          reads.push(this.readExtent(extent, ranges, next));
      }
      for (const rows of await Promise.all(reads)) yield* rows;
    }
  }

  async read(pieces: readonly RowOf<'piece'>[]): Promise<PieceData[]> {
    const results: PieceData[] = pieces.map(({ length }) => Buffer.alloc(length));
    const uses = pieces.flatMap(({ at = [] }, place) =>
      [...new Set(hashesOf(at))].map((hash) => ({ hash, at, place })),
    );
    await forEachBounded(
      Map.groupBy(uses, ({ hash }) => hash),
      PARALLEL_REQUESTS,
      async ([hash, users]) => {
        const usedBytes = Math.max(...users.map(({ at }) => (isPacked(at) ? at.packBytes : Number.POSITIVE_INFINITY)));
        const chunk = await this.readChunk(hash, usedBytes);
        for (const { at, place } of users) {
          const data = results[place]!;
          if (typeof data === 'string') continue;
          if (typeof chunk === 'string') results[place] = chunk;
          else if (isPacked(at)) chunk.copy(data, 0, at.offset);
          else for (const [index, each] of at.entries()) if (each === hash) chunk.copy(data, index * CHUNK_BYTES);
        }
      },
    );
    if (results.some((data) => typeof data === 'string')) await this.expectTarget();
    return results;
  }

  /** In a target that was unmounted, all chunks appear to be lost. */
  private async expectTarget(): Promise<void> {
    const { target } = this.context;
    if ((await target.identity.read()) !== null) return;
    throw new ArchipelagoError('unavailable', `the target ${target.name} has disappeared during the restore`, {
      hint: 'check that its file system is mounted, and repeat the restore',
    });
  }

  /** `packBytes` is infinite for a chunk that is no pack. */
  private async readChunk(hash: string, packBytes: number): Promise<Buffer | string> {
    const key = `${hash}/${packBytes}`;
    const cached = this.packs.touch(key);
    if (cached !== undefined) return cached;
    const chunk = await this.reader.read(hash, CHUNK_BYTES);
    if (packBytes > CHUNK_BYTES) return chunk;
    return this.packs.set(key, typeof chunk === 'string' ? chunk : Buffer.from(chunk.subarray(0, packBytes)));
  }

  /** `next` is the first key of the following extent. */
  private async readExtent(extent: Extent, ranges: readonly KeyRange[], next?: string): Promise<StoredRow[]> {
    const rows = 'problem' in extent ? extent.problem : await readSection(this.reader, extent);
    const near = ranges.filter((range) => overlaps(extent, range));
    if (typeof rows === 'string') {
      await this.expectTarget();
      return near.length === 0 ? [] : [{ kind: 'gap', ...parseSortKey(extent.from), problem: rows, isRange: true }];
    }
    const keys = rows.map(sortKeyOf);
    return rows.filter((row, place) => {
      const key = keys[place]!;
      if (!includesKey(extent, key)) return false;
      if (near.some((range) => includesKey(range, key))) return true;
      return (
        row.kind === 'gap' && row.isRange && ranges.some((range) => startsBetween(range, key, keys[place + 1] ?? next))
      );
    });
  }

  private async join(parts: readonly Part[]): Promise<void> {
    let from = '';
    let splitKey: string | undefined;
    for (const series of Map.groupBy(parts, (part) => part.series).values()) {
      const extents = extentsOf(series.sort((a, b) => a.number - b.number));
      if (from !== '') from = await this.continueAt(from, extents);
      for (const extent of extents)
        if (extent.to >= from) this.extents.push(extent.from < from ? { ...extent, from } : extent);
      for (const { chunkCount } of series) this.chunkCount += chunkCount;
      if (series.at(-1)!.isLast) return;
      if (extents.every(({ to }) => to < from)) continue;
      const last = this.extents.at(-1);
      const row = last && (await this.readExtent(last, [last])).at(-1);
      if (!row) continue;
      const key = sortKeyOf(row);
      const problem = 'the backup was cut short in the versions of this name; an earlier run may have the others';
      if (series.at(-1)!.isSplit) this.extents.push({ from: key, to: key, problem });
      from = `${key}\0`;
      splitKey = series.at(-1)!.isSplit ? key : undefined;
    }
    this.cutShortAt = splitKey ?? from;
    this.extents.push({ from, to: END_OF_KEYS, problem: 'the backup was cut short, or its last manifest is lost' });
  }

  /**
   * Returns the first key that an older series may supply. Its objects must not enter a newer bucket of that name, nor
   * lose their policy.
   */
  private async continueAt(from: string, older: readonly Extent[]): Promise<string> {
    const bucket = sortKeyOf({ ...parseSortKey(from), name: '' });
    const bucketIn = async (extents: readonly Extent[]) => {
      const rows = await collect(this.rows([{ from: bucket, to: bucket }], extents));
      return rows.find((row) => row.kind === 'bucket');
    };
    this.context.onWarning?.(`the objects after ${pathOf(parseSortKey(from))} come from an earlier backup`);
    const [now, before] = [await bucketIn(this.extents), await bucketIn(older)];
    const keepsPolicy = [undefined, now?.configurations.policy].includes(before?.configurations.policy);
    if (now?.settings.createdAtMs === before?.settings.createdAtMs && keepsPolicy) return from;
    const problem = 'the backup was cut short in this bucket, which is new or has a new policy; try an earlier --run';
    this.extents.push({ from, to: bucket + END_OF_KEYS, problem });
    return bucket + END_OF_KEYS;
  }
}

/** Whether a gap that the backup has recorded at `key` would cover the start of a range. It ends with its account. */
function startsBetween({ from }: KeyRange, key: string, next = END_OF_KEYS): boolean {
  return key < from && from < next && from.startsWith(key.slice(0, key.indexOf('\0') + 1));
}

function extentsOf(series: readonly Part[]): Extent[] {
  const extents: Extent[] = [];
  let expected = 0;
  for (const { number, sections } of series) {
    // An attempt that was repeated may have left its manifest.
    if (number < expected) continue;
    // A directory may have only the start of a key, and a lost one has none.
    const from = extents.at(-1)?.to.replace(END_OF_KEYS, '') ?? '';
    const to = (sections[0]?.from ?? '') + END_OF_KEYS;
    if (number > expected) extents.push({ from, to, problem: 'a manifest of the backup is missing or damaged' });
    extents.push(...sections);
    expected = number + 1;
  }
  return extents;
}
