/** Reads the rows and the data of a backup. Damage becomes gaps among the rows, and never looks like absence. */
import { ArchipelagoError, BoundedMap, batchesOf, collect, forEachBounded } from '../../base/index.ts';
import { ChunkReader } from '../chunk-reader.ts';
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
    if (ids.length > 0) await stored.join(await readParts(ids, stored.reader, context));
    return stored;
  }

  /** Yields the rows in any of the ranges, in key order. */
  async *rows(ranges: readonly KeyRange[], extents: readonly Extent[] = this.extents): AsyncGenerator<StoredRow> {
    const needed = extents.filter((extent) => ranges.some((range) => overlaps(extent, range)));
    for (const batch of batchesOf(needed, SECTIONS_AT_ONCE)) {
      this.context.signal.throwIfAborted();
      for (const rows of await Promise.all(batch.map((extent) => this.readExtent(extent, ranges)))) yield* rows;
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

  private async readExtent(extent: Extent, ranges: readonly KeyRange[]): Promise<StoredRow[]> {
    const rows = 'problem' in extent ? extent.problem : await readSection(this.reader, extent);
    const near = ranges.filter((range) => overlaps(extent, range));
    if (typeof rows === 'string') {
      await this.expectTarget();
      return [{ kind: 'gap', ...parseSortKey(extent.from), problem: rows, isRange: true }];
    }
    return rows.filter((row) => {
      const key = sortKeyOf(row);
      return includesKey(extent, key) && near.some((range) => includesKey(range, key));
    });
  }

  private async join(parts: readonly Part[]): Promise<void> {
    let from = '';
    for (const series of Map.groupBy(parts, (part) => part.series).values()) {
      const extents = extentsOf(series.sort((a, b) => a.number - b.number));
      if (from !== '') from = await this.continueAt(from, extents);
      for (const extent of extents)
        if (extent.to >= from) this.extents.push(extent.from < from ? { ...extent, from } : extent);
      for (const { chunkCount } of series) this.chunkCount += chunkCount;
      if (series.at(-1)!.isLast) return;
      const last = this.extents.at(-1);
      const row = last && (await this.readExtent(last, [last])).at(-1);
      if (!row) continue;
      const key = sortKeyOf(row);
      const problem = 'the backup was cut short in the versions of this name; an earlier run may have the others';
      if (series.at(-1)!.isSplit) this.extents.push({ from: key, to: key, problem });
      from = `${key}\0`;
    }
    this.extents.push({ from, to: END_OF_KEYS, problem: 'the backup was cut short, or its last manifest is lost' });
  }

  /** Returns the first key that an older series may supply. Its objects must not enter a newer bucket of that name. */
  private async continueAt(from: string, older: readonly Extent[]): Promise<string> {
    const bucket = sortKeyOf({ ...parseSortKey(from), name: '' });
    const createdAtMs = async (extents: readonly Extent[]) => {
      const rows = await collect(this.rows([{ from: bucket, to: bucket }], extents));
      return rows.find((row) => row.kind === 'bucket')?.settings.createdAtMs;
    };
    this.context.onWarning?.(`the objects after ${pathOf(parseSortKey(from))} come from an earlier backup`);
    if ((await createdAtMs(this.extents)) === (await createdAtMs(older))) return from;
    this.extents.push({ from, to: bucket + END_OF_KEYS, problem: 'the backup was cut short in this bucket' });
    return bucket + END_OF_KEYS;
  }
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
