/** Builds a listing in byte order without I/O: `next` returns the range to scan, and `take` receives its rows. */
import type { ScanQuery } from '../../mapper/index.ts';
import { next, prefixEnd } from './keys.ts';

export interface ListQuery {
  readonly limit: number;
  readonly prefix: string;
  /** Names that contain it after the prefix are grouped by their common prefix, up to and including the delimiter. */
  readonly delimiter: string;
  /** Only names after this one are listed. */
  readonly marker: string;
  /** Only names before this one are listed. */
  readonly endMarker: string;
  readonly reverse: boolean;
  /** Lists a directory: only names below the prefix, and a subdirectory only if an object has its name. */
  readonly isFolder?: boolean;
}

export interface Subdirectory {
  readonly subdir: string;
}

export class Listing<Row extends { readonly name: string }> {
  readonly found: (Row | Subdirectory)[] = [];
  private readonly scope: Uint8Array;
  private readonly query: ListQuery;
  private from: Uint8Array;
  private to: Uint8Array;
  /**
   * The size of the next scan if there is a delimiter. It doubles after a scan that ends outside a subdirectory and
   * drops to 1 otherwise, which bounds the rows that are read below a subdirectory.
   */
  private step = 1;

  /** `scope` is the key prefix that precedes the names. */
  constructor(scope: Uint8Array, query: ListQuery) {
    this.scope = scope;
    this.query = query;
    const { prefix, marker, endMarker, reverse, isFolder } = query;
    const [above, below] = reverse ? [endMarker, marker] : [marker, endMarker];
    this.from = this.keyOf(prefix);
    this.to = prefixEnd(this.from);
    if (isFolder) this.from = next(this.from);
    if (above !== '') this.from = later(this.from, next(this.keyOf(above)));
    if (below !== '') this.to = earlier(this.to, this.keyOf(below));
  }

  /** Returns null when the listing is complete. */
  next(): ScanQuery | null {
    const { from, to, step, found } = this;
    const { limit, delimiter, reverse } = this.query;
    const wanted = limit - found.length;
    if (wanted === 0 || Buffer.compare(from, to) >= 0) return null;
    return { from, to, reverse, limit: delimiter === '' ? wanted : Math.min(wanted, step) };
  }

  /** Adds the rows of a scan, in listing order. `rest` is the key at which the scan continues. */
  take(rows: readonly Row[], rest: Uint8Array | null): void {
    const { limit, prefix, delimiter, marker, isFolder = false } = this.query;
    let group: string | null = null;
    for (const row of rows) {
      const { name } = row;
      if (this.found.length === limit) return;
      const end = delimiter === '' ? -1 : name.indexOf(delimiter, prefix.length);
      const subdir = end === -1 ? null : name.slice(0, end + delimiter.length);
      if (subdir === null || (isFolder && name === subdir)) this.found.push(row);
      // If the previous page ended with this subdirectory, it is not listed again.
      else if (!isFolder && subdir !== group && subdir !== marker) this.found.push({ subdir });
      group = subdir;
    }
    this.step = group === null ? 2 * this.step : 1;
    this.advance(group, rest);
  }

  private advance(group: string | null, rest: Uint8Array | null): void {
    if (rest === null) this.from = this.to;
    else if (this.query.reverse) this.to = group === null ? rest : earlier(rest, this.lowest(group));
    else this.from = group === null ? rest : later(rest, prefixEnd(this.keyOf(group)));
  }

  /** In reverse order, the object with a directory's own name comes after the directory's content. */
  private lowest(subdir: string): Uint8Array {
    return this.query.isFolder ? next(this.keyOf(subdir)) : this.keyOf(subdir);
  }

  private keyOf(name: string): Uint8Array {
    return Buffer.concat([this.scope, Buffer.from(name)]);
  }
}

const ANYWHERE = Buffer.alloc(1);

/** Applies a query to sorted rows that are all in memory. */
export function listRows<Row extends { readonly name: string }>(
  rows: readonly Row[],
  query: ListQuery,
): (Row | Subdirectory)[] {
  const listing = new Listing<Row>(ANYWHERE, query);
  const scan = listing.next();
  if (scan === null) return [];
  const within = rows.filter(({ name }) => {
    const key = Buffer.concat([ANYWHERE, Buffer.from(name)]);
    return Buffer.compare(key, scan.from) >= 0 && Buffer.compare(key, scan.to) < 0;
  });
  if (query.reverse) within.reverse();
  listing.take(within, null);
  return listing.found;
}

function later(a: Uint8Array, b: Uint8Array): Uint8Array {
  return Buffer.compare(a, b) < 0 ? b : a;
}

function earlier(a: Uint8Array, b: Uint8Array): Uint8Array {
  return Buffer.compare(a, b) < 0 ? a : b;
}
