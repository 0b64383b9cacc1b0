/**
 * Codec of table pages. The table is a tree: a leaf (level 0) holds keys with their cells, and an inner page holds its
 * children, each under the lowest key that it may contain. Both consist of rows of a key and a cell, in byte order of
 * the keys.
 *
 * A page, version 1, all integers big-endian:
 *
 *      0  4  magic 'ArTp'
 *      4  2  version
 *      6  1  level
 *      7  1  zero
 *      8  4  number of rows
 *     12  2  length of the prefix common to all keys
 *     14  2  zero
 *     16     the prefix
 *            the end offset of each row, relative to the end of this list (4)
 *            the rows: length of the key suffix (2), the suffix, the cell
 *
 * `cell.ts` defines the cell of a leaf. The cell of an inner page is a reference: generation (8), sequence (8),
 * checksum (4), number of keys in the subtree (8).
 *
 * As with map pages, a page's checksum is stored in the reference to it. That of the root is in the log's header, which
 * an encrypted store leaves plain. Version 2 therefore ends with 4 secret random bytes, which make the checksum
 * independent of the rows.
 */
import {
  ArchipelagoError,
  assert,
  crc32,
  type Generation,
  type PageRef,
  viewOf,
  writeCounter,
} from '../../../base/index.ts';
import { BloomFilter, hashOf, hashOfRange } from './bloom-filter.ts';
import { type ByteString, toByteString, toBytes } from './byte-string.ts';
import { type KeyChange, MAX_KEY_BYTES } from './change.ts';

const PAGE_VERSION = 1;
const SALTED_VERSION = 2;
export const SALT_BYTES = 4;
const MAGIC = 0x41725470;
const HEADER_BYTES = 16;
const END_BYTES = 4;
const KEY_LENGTH_BYTES = 2;
const REF_BYTES = 28;
const TWO_TO_32 = 0x1_0000_0000;
/** A Bloom filter has space for later insertions, so that most checkpoints can keep it. */
const FILTER_GROWTH = 1.25;

export const DAMAGE_HINT =
  'run `archipelago objects check`; restore what it names from a copy of the store, or give it up with ' +
  '`archipelago objects repair --i-accept-loss`';

export interface Row {
  readonly key: ByteString;
  readonly cell: ByteString;
}

/** Returns the maximum size of a row, without prefix compression. */
export function rowBytes({ key, cell }: Row): number {
  return END_BYTES + KEY_LENGTH_BYTES + key.length + cell.length;
}

/** `rows` must be sorted and not empty. */
export function encodePage(level: number, rows: readonly Row[]): Uint8Array {
  const prefix = commonPrefix((rows[0] as Row).key, (rows.at(-1) as Row).key);
  const listAt = HEADER_BYTES + prefix;
  const rowsAt = listAt + rows.length * END_BYTES;
  const length = rows.reduce(
    (sum, { key, cell }) => sum + KEY_LENGTH_BYTES + key.length - prefix + cell.length,
    rowsAt,
  );
  const bytes = Buffer.alloc(length);
  bytes.writeUInt32BE(MAGIC, 0);
  bytes.writeUInt16BE(PAGE_VERSION, 4);
  bytes.writeUInt8(level, 6);
  bytes.writeUInt32BE(rows.length, 8);
  bytes.writeUInt16BE(prefix, 12);
  bytes.write((rows[0] as Row).key.slice(0, prefix), HEADER_BYTES, 'latin1');
  let at = rowsAt;
  // Copy all rows at once: a call per row costs more than copying its bytes.
  let text = '';
  rows.forEach(({ key, cell }, place) => {
    text += rowText(key, cell, prefix);
    at += KEY_LENGTH_BYTES + key.length - prefix + cell.length;
    bytes.writeUInt32BE(at - rowsAt, listAt + place * END_BYTES);
  });
  bytes.write(text, rowsAt, 'latin1');
  assert(at === length, 'a page fills its bytes');
  return bytes;
}

/** Returns the version 2 of a page of version 1. */
export function withSalt(page: Uint8Array, salt: Uint8Array): Uint8Array {
  const bytes = Buffer.concat([page, salt]);
  bytes.writeUInt16BE(SALTED_VERSION, 4);
  return bytes;
}

/** A leaf that results from changes to another one. */
export interface PatchedLeaf {
  readonly bytes: Uint8Array;
  readonly count: number;
  /** The keys that the other leaf lacks. */
  readonly added: readonly ByteString[];
}

/** A page in its stored form. Rows are decoded on demand. */
export class TablePage {
  readonly level: number;
  readonly count: number;
  readonly isSalted: boolean;
  /** Without the salt. */
  private readonly bytes: Buffer;
  private readonly prefix: ByteString;
  private readonly listAt: number;
  private readonly rowsAt: number;

  /**
   * Verifies the bytes against their reference, unless the caller has just encoded them. Throws `corrupt` or
   * `unsupported-version`.
   */
  constructor(ref: PageRef, stored: Uint8Array, origin: 'store' | 'encoder' = 'store') {
    const bytes = Buffer.from(stored.buffer, stored.byteOffset, stored.byteLength);
    if (bytes.byteLength < HEADER_BYTES) throw damaged(ref, `is ${bytes.byteLength} bytes long, less than its header`);
    if (origin === 'store' && crc32(stored) !== ref.checksum) throw damaged(ref, 'fails its checksum');
    if (bytes.readUInt32BE(0) !== MAGIC) throw damaged(ref, 'is not a table page');
    const version = bytes.readUInt16BE(4);
    if (version > SALTED_VERSION) {
      const message = `${nameOf(ref)} has version ${version}; this program supports ${SALTED_VERSION}`;
      throw new ArchipelagoError('unsupported-version', message, { hint: 'update this node' });
    }
    this.isSalted = version === SALTED_VERSION;
    this.bytes = this.isSalted ? bytes.subarray(0, -SALT_BYTES) : bytes;
    this.level = bytes.readUInt8(6);
    this.count = bytes.readUInt32BE(8);
    this.listAt = HEADER_BYTES + bytes.readUInt16BE(12);
    this.rowsAt = this.listAt + this.count * END_BYTES;
    if (
      version === 0 ||
      this.count === 0 ||
      this.rowsAt > this.bytes.byteLength ||
      this.rowsAt + this.endOf(this.count - 1) !== this.bytes.byteLength
    )
      throw damaged(ref, `has ${this.count} rows that do not fill it`);
    this.prefix = bytes.toString('latin1', HEADER_BYTES, this.listAt);
    if (origin === 'store') this.checkRows(ref);
  }

  /** All other methods rely on the bounds and the order of the rows. */
  private checkRows(ref: PageRef): void {
    const { listAt, rowsAt, count } = this;
    const { length } = this.bytes;
    const view = viewOf(this.bytes);
    for (let row = 0, start = rowsAt, previousAt = 0, previousBytes = -1; row < count; row++) {
      const end = rowsAt + view.getUint32(listAt + row * END_BYTES);
      const keyAt = start + KEY_LENGTH_BYTES;
      if (keyAt > end || end > length) throw damaged(ref, `has an invalid end of row ${row}`);
      const keyBytes = view.getUint16(start);
      if (keyAt + keyBytes > end || this.prefix.length + keyBytes > MAX_KEY_BYTES)
        throw damaged(ref, `has an invalid key in row ${row}`);
      if ((compare(view, previousAt, keyAt, Math.min(previousBytes, keyBytes)) || previousBytes - keyBytes) >= 0)
        throw damaged(ref, `has row ${row} out of order`);
      if (this.level > 0 && !isRef(view, keyAt + keyBytes, end)) throw damaged(ref, `has no reference in row ${row}`);
      previousAt = keyAt;
      previousBytes = keyBytes;
      start = end;
    }
  }

  key(row: number): ByteString {
    const at = this.startOf(row);
    return (
      this.prefix +
      this.bytes.toString('latin1', at + KEY_LENGTH_BYTES, at + KEY_LENGTH_BYTES + this.bytes.readUInt16BE(at))
    );
  }

  cell(row: number): ByteString {
    const at = this.startOf(row);
    return this.bytes.toString(
      'latin1',
      at + KEY_LENGTH_BYTES + this.bytes.readUInt16BE(at),
      this.rowsAt + this.endOf(row),
    );
  }

  /**
   * Returns the rows from `first` (inclusive) to `end` (exclusive). They are slices of one string, which stays in
   * memory as long as any of them does.
   */
  rows(first: number, end: number): [key: ByteString, cell: ByteString][] {
    const start = this.startOf(first);
    const text = this.bytes.toString('latin1', start, this.startOf(end));
    const rows: [ByteString, ByteString][] = [];
    for (let row = first, at = 0; row < end; row++) {
      const cellAt = at + KEY_LENGTH_BYTES + this.bytes.readUInt16BE(start + at);
      const next = this.startOf(row + 1) - start;
      rows.push([this.prefix + text.slice(at + KEY_LENGTH_BYTES, cellAt), text.slice(cellAt, next)]);
      at = next;
    }
    return rows;
  }

  /** Builds a Bloom filter of the page's keys. */
  filter(): BloomFilter {
    const filter = new BloomFilter(Math.ceil(this.count * FILTER_GROWTH));
    const ofPrefix = hashOf(this.prefix);
    for (let row = 0; row < this.count; row++) {
      const start = this.startOf(row) + KEY_LENGTH_BYTES;
      filter.add(hashOfRange(this.bytes, start, start + this.bytes.readUInt16BE(start - KEY_LENGTH_BYTES), ofPrefix));
    }
    return filter;
  }

  /**
   * Applies sorted changes to a leaf without decoding its other rows, which are copied in runs. Returns null if the
   * rows must be packed again: a key lacks the page's prefix, or the sum of `rowBytes` leaves the given range.
   */
  patch(changes: Iterable<KeyChange>, minBytes: number, maxBytes: number): PatchedLeaf | null {
    const { prefix, bytes: old } = this;
    /** Each replaces the rows from `first` (inclusive) to `end` (exclusive), and with `text` inserts one. */
    const edits: { first: number; end: number; text: ByteString | null }[] = [];
    const added: ByteString[] = [];
    let { count } = this;
    let contentBytes = old.byteLength - this.rowsAt;
    for (const [key, cell] of changes) {
      if (!key.startsWith(prefix)) return null;
      const first = this.lowerBound(key);
      const end = first < this.count && this.key(first) === key ? first + 1 : first;
      const text = cell === null ? null : rowText(key, cell, prefix.length);
      if (text !== null && end === first) added.push(key);
      count += (text === null ? 0 : 1) - (end - first);
      contentBytes += (text?.length ?? 0) - (this.startOf(end) - this.startOf(first));
      if (contentBytes > 2 * maxBytes) return null;
      edits.push({ first, end, text });
    }
    const plainBytes = contentBytes + count * (END_BYTES + prefix.length);
    if (count === 0 || plainBytes < minBytes || plainBytes > maxBytes) return null;
    const rowsAt = this.listAt + count * END_BYTES;
    const bytes = Buffer.allocUnsafe(rowsAt + contentBytes);
    old.copy(bytes, 0, 0, this.listAt);
    bytes.writeUInt16BE(PAGE_VERSION, 4);
    bytes.writeUInt32BE(count, 8);
    let [row, listAt, at] = [0, this.listAt, rowsAt];
    for (const { first, end, text } of [...edits, { first: this.count, end: this.count, text: null }]) {
      const shift = at - rowsAt - (this.startOf(row) - this.rowsAt);
      at += old.copy(bytes, at, this.startOf(row), this.startOf(first));
      for (; row < first; row++) listAt = bytes.writeUInt32BE(this.endOf(row) + shift, listAt);
      row = end;
      if (text === null) continue;
      at += bytes.write(text, at, 'latin1');
      listAt = bytes.writeUInt32BE(at - rowsAt, listAt);
    }
    assert(listAt === rowsAt && at === bytes.byteLength, 'a page fills its bytes');
    return { bytes, count, added };
  }

  /** Returns the child that a row of an inner page refers to. */
  child(row: number): PageRef {
    const bytes = toBytes(this.cell(row));
    assert(bytes.byteLength === REF_BYTES, 'the cells of an inner page are references');
    const view = viewOf(bytes);
    const counter = (at: number) => view.getUint32(at) * TWO_TO_32 + view.getUint32(at + 4);
    return {
      generation: counter(0) as Generation,
      sequence: counter(8),
      checksum: view.getUint32(16),
      blocks: counter(20),
    };
  }

  /** Returns the first row whose key is not less than `key`, or `count` if there is none. */
  lowerBound(key: ByteString): number {
    const start = key.slice(0, this.prefix.length);
    if (start !== this.prefix) return start < this.prefix ? 0 : this.count;
    let low = 0;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.isBefore(middle, key)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns the row of an inner page whose subtree covers `key`. Keys below the first row belong to that row. */
  rowFor(key: ByteString): number {
    const row = this.lowerBound(key);
    return row < this.count && this.key(row) === key ? row : Math.max(0, row - 1);
  }

  /** `key` must start with the prefix. Most keys differ within a few bytes, for which `Buffer.compare` is too slow. */
  private isBefore(row: number, key: ByteString): boolean {
    const start = this.startOf(row) + KEY_LENGTH_BYTES;
    const end = start + this.bytes.readUInt16BE(start - KEY_LENGTH_BYTES);
    for (let at = start, place = this.prefix.length; place < key.length; at++, place++) {
      if (at === end) return true;
      const difference = this.bytes[at]! - key.charCodeAt(place);
      if (difference !== 0) return difference < 0;
    }
    return false;
  }

  private startOf(row: number): number {
    return this.rowsAt + (row === 0 ? 0 : this.endOf(row - 1));
  }

  private endOf(row: number): number {
    return this.bytes.readUInt32BE(this.listAt + row * END_BYTES);
  }
}

export function encodeRef({ generation, sequence, checksum, blocks }: PageRef): ByteString {
  const bytes = new Uint8Array(REF_BYTES);
  const view = viewOf(bytes);
  writeCounter(view, 0, generation);
  writeCounter(view, 8, sequence);
  view.setUint32(16, checksum);
  writeCounter(view, 20, blocks);
  return toByteString(bytes);
}

function isRef(view: DataView, at: number, end: number): boolean {
  if (end - at !== REF_BYTES) return false;
  return Number.isSafeInteger(
    Math.max(view.getUint32(at), view.getUint32(at + 8), view.getUint32(at + 20)) * TWO_TO_32,
  );
}

/** Compares `length` bytes at two offsets. */
function compare(view: DataView, one: number, other: number, length: number): number {
  let same = 0;
  while (same + 4 <= length && view.getInt32(one + same) === view.getInt32(other + same)) same += 4;
  while (same < length && view.getUint8(one + same) === view.getUint8(other + same)) same++;
  return same < length ? view.getUint8(one + same) - view.getUint8(other + same) : 0;
}

function rowText(key: ByteString, cell: ByteString, prefixLength: number): ByteString {
  assert(key.length <= MAX_KEY_BYTES, 'a key is within its limit');
  const rest = key.length - prefixLength;
  return String.fromCharCode(rest >> 8, rest & 0xff) + key.slice(prefixLength) + cell;
}

function commonPrefix(a: ByteString, b: ByteString): number {
  const most = Math.min(a.length, b.length);
  let length = 0;
  while (length < most && a.charCodeAt(length) === b.charCodeAt(length)) length++;
  return length;
}

function nameOf({ generation, sequence }: PageRef): string {
  return `table page ${generation.toString(16)}.${sequence.toString(16)}`;
}

function damaged(ref: PageRef, what: string): ArchipelagoError {
  return new ArchipelagoError('corrupt', `${nameOf(ref)} ${what}`, { hint: DAMAGE_HINT });
}
