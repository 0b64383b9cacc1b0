/** Packs sorted rows into pages of one level. */
import type { PageRef } from '../../base/index.ts';
import type { CheckpointPage } from '../core/checkpoint.ts';
import type { ByteString } from './core/byte-string.ts';
import { encodePage, type Row, rowBytes } from './core/page.ts';

/** A page below this share of a full page should absorb the rows that follow. */
export const SMALL_PART = 1 / 4;

/** A page that was written or reused, with the lowest key that it may contain. */
export interface Child {
  readonly key: ByteString;
  readonly ref: PageRef;
}

interface PackedRow extends Row {
  /** Number of keys in the subtree; 1 by default. */
  readonly keyCount?: number;
}

export interface PackingOptions {
  /** The maximum page size, except for a page with a single row. */
  readonly pageBytes: number;
  /** Assigns an id to a page. */
  readonly name: (bytes: Uint8Array, keyCount: number) => { readonly page: CheckpointPage; readonly ref: PageRef };
}

export class Packing {
  private readonly options: PackingOptions;
  private readonly level: number;
  /** The lowest key that the first page may contain. The other pages start at their first key. */
  private readonly from: ByteString;
  private rows: PackedRow[] = [];
  private bytes = 0;
  private readonly packed: Child[] = [];

  constructor(options: PackingOptions, level: number, from: ByteString) {
    this.options = options;
    this.level = level;
    this.from = from;
  }

  get isSmall(): boolean {
    return this.bytes < this.options.pageBytes * SMALL_PART;
  }

  *add(rows: Iterable<PackedRow>): Generator<CheckpointPage, void> {
    const { pageBytes } = this.options;
    for (const row of rows) {
      this.rows.push(row);
      this.bytes += rowBytes(row);
      // Emit a full page only while enough rows remain for another.
      if (this.bytes > 2 * pageBytes) yield this.packPage(pageBytes);
    }
  }

  /** Splits the remaining rows evenly, so that each page has space for later insertions. Returns all packed pages. */
  *end(): Generator<CheckpointPage, Child[]> {
    while (this.rows.length > 0) yield this.packPage(this.bytes / Math.ceil(this.bytes / this.options.pageBytes));
    return this.packed;
  }

  /** Builds a page with at least one row. */
  private packPage(maxBytes: number): CheckpointPage {
    let count = 1;
    let bytes = rowBytes(this.rows[0] as PackedRow);
    for (; count < this.rows.length; count++) {
      const more = rowBytes(this.rows[count] as PackedRow);
      if (bytes + more > maxBytes) break;
      bytes += more;
    }
    const rows = this.rows.splice(0, count);
    this.bytes -= bytes;
    const keyCount = rows.reduce((sum, row) => sum + (row.keyCount ?? 1), 0);
    const { page, ref } = this.options.name(encodePage(this.level, rows), keyCount);
    this.packed.push({ key: this.packed.length === 0 ? this.from : (rows[0] as PackedRow).key, ref });
    return page;
  }
}
