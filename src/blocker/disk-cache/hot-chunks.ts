/**
 * Copies of the most frequently read slots, whose hits then need no disk read. The memory cache cannot have them if
 * their object is writable. A slot of a segment never changes, so a copy needs no invalidation.
 *
 * Each slot has one possible *row*. Hits raise the score of a row, and disk reads of its other slots lower it. They
 * take the row over once its score is 0.
 */
import { CHUNK_BYTES } from '../chunk-table.ts';
import type { Segment } from './segment.ts';

const SHARE_OF_CACHE = 1 / 128;
const MAX_BYTES = 16 << 20;
const HIT_SCORE = 2;
const MAX_SCORE = 8;

interface Row {
  segment: Segment;
  slot: number;
  score: number;
  readonly bytes: Uint8Array;
}

export class HotChunks {
  private readonly rows: (Row | null)[];

  constructor(cacheBytes: number) {
    const count = Math.ceil(Math.min(MAX_BYTES, cacheBytes * SHARE_OF_CACHE) / CHUNK_BYTES);
    this.rows = new Array<Row | null>(count).fill(null);
  }

  /** The result is valid until the next `offer`. */
  find(segment: Segment, slot: number): Uint8Array | null {
    const row = this.rows[slot % this.rows.length];
    if (row?.slot !== slot || row.segment !== segment) return null;
    row.score = Math.min(MAX_SCORE, row.score + HIT_SCORE);
    return row.bytes;
  }

  /** `bytes` must have matched the slot's checksum. */
  offer(segment: Segment, slot: number, bytes: Uint8Array): void {
    const place = slot % this.rows.length;
    const row = this.rows[place] ?? { segment, slot, score: 0, bytes: new Uint8Array(CHUNK_BYTES) };
    this.rows[place] = row;
    if (row.score-- > 0) return;
    row.segment = segment;
    row.slot = slot;
    row.score = 1;
    row.bytes.set(bytes);
  }
}
