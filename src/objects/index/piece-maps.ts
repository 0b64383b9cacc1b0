/**
 * Creates the maps of volumes that are cloned from the pieces of objects. A gateway requests a map in parts, so that no
 * request runs for long. The map's generation is opened before the first object is read. Each object was therefore
 * alive while that generation was open, and its tombstone keeps its blocks until the generation is closed.
 */
import { assert, type Clock, type Generation } from '../../base/index.ts';
import { MapBuilder, type OpenTable } from '../../mapper/index.ts';
import type { ObjectCalls } from '../calls.ts';
import { BLOCK_BYTES } from '../core/pieces.ts';
import type { ObjectBlocks } from '../core/records.ts';
import { blockAt } from '../data/content-reader.ts';
import type { MapPart, ObjectRange, PieceMapCalls } from '../data/map-calls.ts';
import { writePages } from './disk-maps.ts';
import { TOMBSTONE_MS } from './tombstones.ts';
import type { UploadGenerations } from './upload-generations.ts';

/** The generation of a map must be closed well before the tombstone of an object that it has read can expire. */
const MAX_BUILD_MS = TOMBSTONE_MS / 4;

export interface PieceMapsOptions {
  readonly table: Pick<OpenTable, 'store' | 'flush'>;
  readonly index: Pick<ObjectCalls, 'look' | 'pieces'>;
  readonly generations: Pick<UploadGenerations, 'takeForMap' | 'keep' | 'isOpen'>;
  readonly clock: Clock;
}

interface Build {
  readonly builder: MapBuilder;
  readonly beganMs: number;
  /** The length of the disk so far. */
  size: number;
}

export class PieceMaps {
  private readonly options: PieceMapsOptions;
  /** The maps that wait for their next part. */
  private readonly unfinished = new Map<Generation, Build>();

  constructor(options: PieceMapsOptions) {
    this.options = options;
  }

  async add(part: MapPart): ReturnType<PieceMapCalls['mapPieces']> {
    const { table, generations, clock } = this.options;
    const beganMs = clock.nowMs();
    const generation = part.generation ?? (await generations.takeForMap());
    const build =
      part.generation === null
        ? { builder: new MapBuilder(generation), beganMs, size: 0 }
        : this.unfinished.get(generation);
    // A failed part ends its map, and so does a retry of a part, which may overlap the first attempt.
    this.unfinished.delete(generation);
    if (build?.size !== part.offset) return 'stale';
    for (const range of part.ranges) {
      const problem = await this.addRange(build, range);
      if (problem !== null) return problem;
    }
    const { pages, root } = build.builder.checkpoint();
    await writePages(table, pages);
    if (part.isLast && root !== null) await table.flush();
    if (!generations.isOpen(generation) || clock.nowMs() - build.beganMs > MAX_BUILD_MS) return 'stale';
    generations.keep([generation], []);
    if (!part.isLast) this.unfinished.set(generation, build);
    return { generation, root };
  }

  /** Frees the memory of the maps whose gateways have stopped sending parts. */
  dropAbandoned(): void {
    for (const generation of this.unfinished.keys())
      if (!this.options.generations.isOpen(generation)) this.unfinished.delete(generation);
  }

  private async addRange(build: Build, { key, upload, start, end }: ObjectRange): Promise<'uneven' | 'stale' | null> {
    const { object } = await this.options.index.look(key);
    if (object?.upload !== upload) return 'stale';
    if (object.snapshot !== null || end > object.size) return 'uneven';
    for (let offset = start; offset < end; ) {
      const pageOffset = offset;
      // A list that was dismantled meanwhile fails with `not-found`.
      const page =
        object.list === undefined
          ? ownPieces(object, offset)
          : await this.options.index.pieces({ list: object.list, offset });
      let at = page.start;
      for (const { length, block } of page.pieces) {
        const pieceStart = at;
        at += length;
        if (at <= offset || offset === end) continue;
        if (pieceStart !== offset || at > end || length > BLOCK_BYTES || build.size % BLOCK_BYTES !== 0)
          return 'uneven';
        if (block !== null) build.builder.add(build.size / BLOCK_BYTES, block);
        build.size += length;
        offset = at;
      }
      assert(offset > pageOffset, 'an object has all of its pieces');
    }
    return null;
  }
}

/** Returns pieces of a record that include the byte at `offset`. A block of version 0.3.0 counts as a piece. */
function ownPieces(object: ObjectBlocks, offset: number) {
  if (object.pieces !== undefined) return { start: 0, pieces: object.pieces };
  const { start, piece } = blockAt(object, offset);
  return { start, pieces: [{ block: piece.block, length: Math.min(piece.length, object.size - start) }] };
}
