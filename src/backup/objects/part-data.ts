/** Gives each piece of one part a location in the target: an inherited one, or that of newly sent data. */

import { batchesOf, forEachBounded, freeBuffer } from '../../base/index.ts';
import type { PieceSource, ScannedRow } from '../../objects/index.ts';
import { PARALLEL_LOOKUPS, PARALLEL_REQUESTS } from '../context.ts';
import type { ChunkSink } from '../create/writer.ts';
import { MAX_PACKED_BYTES, planPacks } from './packing.ts';
import { FIRST_DATA_INDEX, putPadded } from './parts.ts';
import type { PreviousParts } from './previous.ts';
import type { PieceData } from './protocol.ts';
import { CHUNK_BYTES, hashesOf, isPacked, type Location } from './rows.ts';

const PIECES_PER_READ = 1024;

interface Piece {
  readonly id: string;
  readonly length: number;
  /** Equal pieces may have different blocks, of which only some are damaged. */
  readonly sources: PieceSource[];
  readonly isSmall: boolean;
}

export interface PartDataOptions {
  readonly sink: ChunkSink;
  readonly previous: PreviousParts;
  /** The locations that the previous parts have for the part's key range. */
  readonly inherited: Map<string, Location>;
  read(sources: PieceSource[]): Promise<PieceData[]>;
}

export class PartData {
  /** Both by the id of the piece. */
  readonly locations = new Map<string, Location>();
  readonly problems = new Map<string, string>();
  nextIndex = FIRST_DATA_INDEX;
  private readonly options: PartDataOptions;
  /** The hashes that the manifest lists. */
  private readonly listed = new Set<string | null>();

  constructor(options: PartDataOptions) {
    this.options = options;
  }

  /** Handles the pieces that have no location yet. Calls must not overlap. */
  async store(rows: readonly ScannedRow[]): Promise<void> {
    const { sink, inherited, previous } = this.options;
    const pieces = this.piecesOf(rows);
    const usable = await this.findUsable(pieces);
    for (const { id } of pieces) {
      const location = inherited.get(id);
      // A sparse pack stays in use for a piece that can no longer be read from the cluster.
      if (location && hashesOf(location).every((hash) => usable.has(hash))) this.locations.set(id, location);
    }
    const packOf = ({ id }: Piece) => [inherited.get(id) ?? []].find(isPacked);
    const small = pieces.filter((piece) => piece.isSmall && (packOf(piece) || !this.locations.has(piece.id)));
    const large = pieces.filter(({ id, isSmall }) => !isSmall && !this.locations.has(id));
    const packs = planPacks(small, packOf, (hash) => usable.has(hash));
    await forEachBounded(packs, PARALLEL_REQUESTS, (members) => this.sendPack(members));
    await forEachBounded(large, PARALLEL_REQUESTS, (piece) => this.sendLarge(piece));
    for (const { id } of large) if (this.locations.has(id)) previous.remember(id, this.locations.get(id)!);
    for (const hash of pieces.flatMap(({ id }) => hashesOf(this.locations.get(id) ?? []))) {
      if (!this.listed.has(hash)) sink.inherit(this.nextIndex++, hash);
      this.listed.add(hash);
    }
  }

  private piecesOf(rows: readonly ScannedRow[]): Piece[] {
    const pieces = new Map<string, Piece>();
    for (const row of rows) {
      if (row.kind !== 'piece' || row.id === null || this.locations.has(row.id)) continue;
      const { id, length, source, isOfDisk } = row;
      // A disk is restored like a volume, from whole chunks.
      const piece: Piece = pieces.get(id) ?? {
        id,
        length,
        sources: [],
        isSmall: length <= MAX_PACKED_BYTES && !isOfDisk,
      };
      piece.sources.push(source!);
      pieces.set(id, piece);
    }
    return [...pieces.values()];
  }

  private async findUsable(pieces: readonly Piece[]): Promise<Set<string>> {
    const { sink, inherited, previous } = this.options;
    for (const { id, isSmall } of pieces) {
      const location = isSmall || inherited.has(id) ? undefined : await previous.findLarge(id);
      if (location !== undefined) inherited.set(id, location);
    }
    const usable = new Set<string>();
    const hashes = new Set(pieces.flatMap(({ id }) => hashesOf(inherited.get(id) ?? [])));
    await forEachBounded(hashes, PARALLEL_LOOKUPS, async (hash) => (await sink.isUsable(hash)) && usable.add(hash));
    return usable;
  }

  private async sendPack(members: readonly Piece[]): Promise<void> {
    const chunk = Buffer.alloc(CHUNK_BYTES);
    const offsets = new Map<string, number>();
    let packBytes = 0;
    for (const batch of batchesOf(members, PIECES_PER_READ)) {
      for (const { id, data } of await this.read(batch)) {
        chunk.set(data, packBytes);
        offsets.set(id, packBytes);
        packBytes += data.byteLength;
      }
    }
    const pack = await this.put(chunk);
    freeBuffer(chunk);
    for (const [id, offset] of offsets) this.locations.set(id, pack === null ? [null] : { pack, offset, packBytes });
  }

  private async sendLarge(piece: Piece): Promise<void> {
    for (const { id, data } of await this.read([piece])) {
      const hashes: (string | null)[] = [];
      for (let at = 0; at < data.byteLength; at += CHUNK_BYTES)
        hashes.push(await this.put(data.subarray(at, at + CHUNK_BYTES)));
      this.locations.set(id, hashes);
    }
  }

  /** Returns the pieces that could be read. */
  private async read(pieces: readonly Piece[]): Promise<{ id: string; data: Uint8Array }[]> {
    const results = await this.options.read(pieces.map(({ sources }) => sources[0]!));
    for (const [place, { sources }] of pieces.entries()) {
      if (typeof results[place] !== 'string') continue;
      const [, ...others] = new Map(sources.map((source) => [JSON.stringify(source), source])).values();
      for (const other of others)
        if (typeof results[place] === 'string') results[place] = (await this.options.read([other]))[0]!;
    }
    return pieces.flatMap(({ id }, place) => {
      const data = results[place]!;
      if (typeof data !== 'string') return { id, data };
      this.problems.set(id, data);
      return [];
    });
  }

  private async put(chunk: Uint8Array): Promise<string | null> {
    const hash = await putPadded(this.options.sink, this.nextIndex++, chunk);
    this.listed.add(hash);
    return hash;
  }
}
