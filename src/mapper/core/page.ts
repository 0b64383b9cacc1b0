/**
 * Codec of map pages. `levels.ts` describes the tree that they form.
 *
 * A page, version 1, 2 or 3, all integers big-endian:
 *
 *      0  4  magic 'ArPg'
 *      4  2  version
 *      6  1  level, signed
 *      7  1  form: 0 all slots in order (leaves only), 1 pairs in ascending slot order, 2 a split leaf
 *      8  8  index of the first block that the page covers
 *     16  2  number of entries that are not absent
 *     18  2  number of rows: partial entries in bitmap form (leaves only)
 *     20  2  number of object indexes (leaves from version 2 on)
 *     22  2  number of partial entries in extent form (leaves of version 3)
 *     24     body
 *
 * Body of a leaf: form 0 has 1024 values of 8 bytes, and form 1 has `count` pairs of slot (2) and value (8). A leaf
 * uses the smaller form, so a block costs at most 10 bytes plus a share of the header. The rows follow in slot order,
 * 24 bytes each. `entry-codec.ts` defines both forms of a partial entry.
 *
 * The two highest bits of a value are its kind: 0 plain (the rest is the generation; all zero means absent), 1 partial
 * (the rest is the row). Their block objects have the index of the block. Version 2 adds kind 2, a plain entry whose
 * block object has another index (a placed entry), and kind 3, a partial entry whose base has. Those object indexes
 * follow the rows in slot order, 8 bytes each. Version 3 adds entries in extent form, which have kind 1 and row 65535.
 * They follow the object indexes in slot order. A leaf has the lowest version that can express its entries.
 *
 * Body of an inner page: `count` times slot (2), generation (8), sequence (8), checksum (4), blocks (8). Children
 * without allocated blocks are omitted. Above level 0 it has form 1. An inner page of form 2, and every page below
 * level 0, has version 3.
 *
 * A page's checksum is stored in the reference to it: in its parent, or for the root in the volume header or the
 * registry. This also detects an intact page that was written under the wrong id.
 */
import {
  ArchipelagoError,
  assert,
  crc32,
  type Generation,
  type PageRef,
  viewOf,
  writeCounter,
} from '../../base/index.ts';
import { type BlockEntry, hasBitmapForm } from './entry.ts';
import {
  BITMAP_FORM_BYTES,
  baseIndexOf,
  extentFormBytes,
  fromBitmapForm,
  readExtentForm,
  writeBitmapForm,
  writeExtentForm,
} from './entry-codec.ts';
import { LEAF_FANOUT, Leaf, PARTIAL } from './leaf.ts';
import { MAX_LEVEL, MIN_LEVEL, spanOf } from './levels.ts';

const BASIC_VERSION = 1;
const PLACED_VERSION = 2;
const EXTENTS_VERSION = 3;
const PAGE_VERSION = EXTENTS_VERSION;
/** The encoded size above which a leaf with an entry in extent form is split. */
export const LEAF_LIMIT_BYTES = 32 << 10;
/** Exclusive upper bound of block indexes. */
export const INDEX_LIMIT = spanOf(MAX_LEVEL);

const MAGIC = 0x41725067;
const HEADER_BYTES = 24;
const VALUE_BYTES = 8;
const PAIR_BYTES = 10;
const ROW_BYTES = BITMAP_FORM_BYTES;
/** The row number of an entry in extent form. */
const NO_ROW = 0xffff;
const INDEX_BYTES = 8;
const CHILD_BYTES = 30;
const FORM_ALL = 0;
const FORM_PAIRS = 1;
const FORM_SPLIT = 2;
/** The kind bits, in the high word of a value. */
const PARTIAL_BIT = 0x4000_0000;
const PLACED_BIT = 0x8000_0000;
const KIND_BITS = PARTIAL_BIT + PLACED_BIT;
const TWO_TO_32 = 0x1_0000_0000;

/** An inner page: references to its children. */
export class Inner {
  readonly level: number;
  readonly first: number;
  /** Blocks that one child covers. */
  readonly childSpan: number;
  readonly children: (PageRef | null)[];

  constructor(level: number, first: number) {
    assert(level > MIN_LEVEL && first % spanOf(level) === 0, `no inner page of level ${level} starts at ${first}`);
    this.level = level;
    this.first = first;
    this.childSpan = spanOf(level - 1);
    this.children = new Array<PageRef | null>(spanOf(level) / this.childSpan).fill(null);
  }

  slotOf(index: number): number {
    return Math.floor((index - this.first) / this.childSpan);
  }

  firstOf(slot: number): number {
    return this.first + slot * this.childSpan;
  }
}

export type Page = Leaf | Inner;

/** Returns true if both refer to the same page. Pages are immutable, so both then lead to the same entries. */
export function samePage(a: PageRef | null, b: PageRef | null): boolean {
  if (a === null || b === null) return a === b;
  return a.generation === b.generation && a.sequence === b.sequence;
}

/** Formats a page id for messages. */
function pageName(ref: PageRef): string {
  return `map page ${ref.generation.toString(16)}.${ref.sequence.toString(16)}`;
}

/** Returns true if the leaf must be split. One without an entry in extent form has at most 41 KiB, and never is. */
export function isOversized(leaf: Leaf, limitBytes: number): boolean {
  if (leaf.level === MIN_LEVEL || leaf.partialCount === 0) return false;
  const { rows, placed, extentBytes } = measureLeaf(leaf);
  const valueBytes = Math.min(LEAF_FANOUT * VALUE_BYTES, leaf.count * PAIR_BYTES);
  const bytes = HEADER_BYTES + valueBytes + rows * ROW_BYTES + placed * INDEX_BYTES + extentBytes;
  return extentBytes > 0 && bytes > limitBytes;
}

export function encodeLeaf(leaf: Leaf): Uint8Array {
  const { rows, placed, extentBytes } = measureLeaf(leaf);
  const all = leaf.count * PAIR_BYTES >= LEAF_FANOUT * VALUE_BYTES;
  const tableAt = HEADER_BYTES + (all ? LEAF_FANOUT * VALUE_BYTES : leaf.count * PAIR_BYTES);
  let indexAt = tableAt + rows * ROW_BYTES;
  let extentsAt = indexAt + placed * INDEX_BYTES;
  const bytes = new Uint8Array(extentsAt + extentBytes);
  const view = viewOf(bytes);
  writeHeader(view, leaf.level, all ? FORM_ALL : FORM_PAIRS, leaf.first, leaf.count, rows);
  view.setUint16(4, extentBytes > 0 || leaf.level < 0 ? EXTENTS_VERSION : placed > 0 ? PLACED_VERSION : BASIC_VERSION);
  view.setUint16(20, placed);
  view.setUint16(22, leaf.partialCount - rows);
  let row = 0;
  let written = 0;
  for (let slot = leaf.next(0); slot < LEAF_FANOUT; slot = leaf.next(slot + 1)) {
    let at = HEADER_BYTES + slot * VALUE_BYTES;
    if (!all) {
      view.setUint16(HEADER_BYTES + written * PAIR_BYTES, slot);
      at = HEADER_BYTES + written * PAIR_BYTES + 2;
    }
    written++;
    const value = leaf.get(slot);
    if (value === PARTIAL) {
      view.setUint32(at, PARTIAL_BIT);
      const entry = leaf.partial(slot);
      if (!hasBitmapForm(entry)) {
        view.setUint32(at + 4, NO_ROW);
        extentsAt = writeExtentForm(view, extentsAt, entry);
        continue;
      }
      view.setUint32(at + 4, row);
      writeBitmapForm(view, tableAt + row * ROW_BYTES, entry);
      row++;
    } else writeCounter(view, at, value);
    if (placed === 0 || storedIndex(leaf, slot) === leaf.first + slot) continue;
    view.setUint32(at, view.getUint32(at) + PLACED_BIT);
    writeCounter(view, indexAt, storedIndex(leaf, slot));
    indexAt += INDEX_BYTES;
  }
  assert(written === leaf.count && row === rows, 'the counts of a leaf match its entries');
  return bytes;
}

/** Returns the one object index of a plain entry or a row that may differ from the index of its block. */
function storedIndex(leaf: Leaf, slot: number): number {
  return leaf.get(slot) === PARTIAL ? baseIndexOf(leaf.partial(slot)) : leaf.objectIndex(slot);
}

function measureLeaf(leaf: Leaf): { rows: number; placed: number; extentBytes: number } {
  const size = { rows: leaf.partialCount, placed: 0, extentBytes: 0 };
  for (let slot = leaf.next(0); slot < LEAF_FANOUT; slot = leaf.next(slot + 1)) {
    if (leaf.get(slot) === PARTIAL && !hasBitmapForm(leaf.partial(slot))) {
      size.rows--;
      size.extentBytes += extentFormBytes(leaf.partial(slot));
    } else if (storedIndex(leaf, slot) !== leaf.first + slot) size.placed++;
  }
  return size;
}

function innerFormOf(level: number): number {
  return level > 0 ? FORM_PAIRS : FORM_SPLIT;
}

/** `inner.children` must hold the references of all children, and no child may be empty. */
export function encodeInner(inner: Inner): Uint8Array {
  let count = 0;
  for (const child of inner.children) if (child !== null) count++;
  const bytes = new Uint8Array(HEADER_BYTES + count * CHILD_BYTES);
  const view = viewOf(bytes);
  writeHeader(view, inner.level, innerFormOf(inner.level), inner.first, count, 0);
  if (inner.level <= 0) view.setUint16(4, EXTENTS_VERSION);
  let at = HEADER_BYTES;
  for (let slot = 0; slot < inner.children.length; slot++) {
    const child = inner.children[slot] as PageRef | null;
    if (child === null) continue;
    assert(child.blocks > 0, 'a child page is not empty');
    view.setUint16(at, slot);
    writeCounter(view, at + 2, child.generation);
    writeCounter(view, at + 10, child.sequence);
    view.setUint32(at + 18, child.checksum);
    writeCounter(view, at + 22, child.blocks);
    at += CHILD_BYTES;
  }
  return bytes;
}

/**
 * Verifies `bytes` against their reference and decodes them. `expectPosition` verifies the page's position in the tree.
 */
export function decodePage(ref: PageRef, bytes: Uint8Array): Page {
  if (bytes.byteLength < HEADER_BYTES) throw damaged(ref, `is ${bytes.byteLength} bytes long, less than its header`);
  if (crc32(bytes) !== ref.checksum) throw damaged(ref, 'fails its checksum');
  const view = viewOf(bytes);
  if (view.getUint32(0) !== MAGIC) throw damaged(ref, 'is not a map page');
  const version = view.getUint16(4);
  if (version > PAGE_VERSION) throw newer(ref, `has version ${version}`);
  if (version === 0) throw damaged(ref, 'has version 0');
  const level = view.getInt8(6);
  const allowsSplits = version >= EXTENTS_VERSION;
  const isInner = level > 0 || (allowsSplits && view.getUint8(7) === FORM_SPLIT);
  if (level > MAX_LEVEL || level < (allowsSplits ? MIN_LEVEL : 0) + (isInner ? 1 : 0))
    throw damaged(ref, `has level ${level}`);
  const first = counterAt(ref, view, 8);
  if (first % spanOf(level) !== 0 || first >= INDEX_LIMIT) throw damaged(ref, `starts at block ${first}`);
  return isInner ? decodeInner(ref, view, level, first) : decodeLeaf(ref, view, level, first);
}

/** Throws unless the page's level and first block match its slot in the parent. */
export function expectPosition(ref: PageRef, page: Page, level: number, first: number): void {
  if (page.level === level && page.first === first) return;
  throw damaged(
    ref,
    `has level ${page.level} and first block ${page.first}, but its parent expects level ${level} and ${first}`,
  );
}

/** Throws unless the page can be a root. */
export function expectRoot(ref: PageRef, page: Page): void {
  if (page.first !== 0) throw damaged(ref, `is a root that starts at block ${page.first}`);
  if (page.level < 0) throw damaged(ref, `is a root of level ${page.level}`);
}

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
function decodeLeaf(ref: PageRef, view: DataView, level: number, first: number): Leaf {
  const form = view.getUint8(7);
  const count = view.getUint16(16);
  const rows = view.getUint16(18);
  if (form > FORM_PAIRS) throw newer(ref, `has form ${form}`);
  if (count === 0 || count > LEAF_FANOUT || rows > count) throw damaged(ref, `has ${count} entries and ${rows} rows`);
  const tableAt = HEADER_BYTES + (form === FORM_ALL ? LEAF_FANOUT * VALUE_BYTES : count * PAIR_BYTES);
  const isBasic = view.getUint16(4) === BASIC_VERSION;
  let indexAt = tableAt + rows * ROW_BYTES;
  const indexesEnd = indexAt + (isBasic ? 0 : view.getUint16(20) * INDEX_BYTES);
  const extentEntries = view.getUint16(4) >= EXTENTS_VERSION ? view.getUint16(22) : 0;
  let extentsAt = indexesEnd;
  if (extentEntries > 0 ? view.byteLength < indexesEnd : view.byteLength !== indexesEnd)
    throw damaged(ref, `is ${view.byteLength} bytes long`);
  if (count !== ref.blocks) throw damaged(ref, `has ${count} entries, but its parent expects ${ref.blocks}`);
  const leaf = new Leaf(first, count, level);
  const steps = form === FORM_ALL ? LEAF_FANOUT : count;
  let row = 0;
  let last = -1;
  for (let step = 0; step < steps; step++) {
    const slot = form === FORM_ALL ? step : view.getUint16(HEADER_BYTES + step * PAIR_BYTES);
    const at = form === FORM_ALL ? HEADER_BYTES + step * VALUE_BYTES : HEADER_BYTES + step * PAIR_BYTES + 2;
    if (slot <= last || slot >= leaf.span) throw damaged(ref, `has slot ${slot} after ${last}`);
    last = slot;
    const high = view.getUint32(at);
    let objectIndex = first + slot;
    if (high >= PLACED_BIT) {
      if (isBasic) throw newer(ref, `has an entry of kind ${high >>> 30} in slot ${slot}`);
      if (indexAt === indexesEnd) throw damaged(ref, `has no object index for slot ${slot}`);
      objectIndex = counterAt(ref, view, indexAt);
      indexAt += INDEX_BYTES;
    }
    const value = counterAt(ref, view, at, KIND_BITS);
    if (high === PARTIAL_BIT && value === NO_ROW) {
      const entry = readExtentForm(view, extentsAt, view.byteLength, first + slot);
      if (entry === null) throw damaged(ref, `has invalid extents in slot ${slot}`);
      leaf.setPartial(slot, entry);
      extentsAt += extentFormBytes(entry);
    } else if ((high & PARTIAL_BIT) !== 0) {
      if (value !== row || row >= rows) throw damaged(ref, `has a wrong row in slot ${slot}`);
      leaf.setPartial(slot, readRow(ref, view, tableAt + row * ROW_BYTES, first + slot, objectIndex));
      row++;
    } else if (value !== 0) leaf.set(slot, value, objectIndex);
    else if (high !== 0) throw damaged(ref, `has a placed entry without a block object in slot ${slot}`);
  }
  if (extentsAt !== view.byteLength) throw damaged(ref, 'has extra bytes after its last entry');
  if (indexAt !== indexesEnd) throw damaged(ref, 'has more object indexes than placed entries');
  if (leaf.count !== count || row !== rows || leaf.partialCount !== rows + extentEntries)
    throw damaged(ref, `has ${leaf.count} entries and ${row} rows, which does not match its header`);
  return leaf;
}

function decodeInner(ref: PageRef, view: DataView, level: number, first: number): Inner {
  const count = view.getUint16(16);
  if (view.getUint8(7) !== innerFormOf(level) || view.getUint16(18) !== 0) throw newer(ref, 'has an unknown form');
  const inner = new Inner(level, first);
  if (count === 0 || count > inner.children.length) throw damaged(ref, `has ${count} children`);
  if (view.byteLength !== HEADER_BYTES + count * CHILD_BYTES) throw damaged(ref, `is ${view.byteLength} bytes long`);
  let last = -1;
  let blocks = 0;
  for (let at = HEADER_BYTES; at < view.byteLength; at += CHILD_BYTES) {
    const slot = view.getUint16(at);
    if (slot <= last || slot >= inner.children.length) throw damaged(ref, `has child ${slot} after ${last}`);
    last = slot;
    const child: PageRef = {
      generation: counterAt(ref, view, at + 2) as Generation,
      sequence: counterAt(ref, view, at + 10),
      checksum: view.getUint32(at + 18),
      blocks: counterAt(ref, view, at + 22),
    };
    if (child.blocks === 0 || child.blocks > inner.childSpan)
      throw damaged(ref, `has a child with ${child.blocks} blocks`);
    blocks += child.blocks;
    inner.children[slot] = child;
  }
  if (blocks !== ref.blocks) throw damaged(ref, `has ${blocks} blocks below it, but its parent expects ${ref.blocks}`);
  return inner;
}

function writeHeader(view: DataView, level: number, form: number, first: number, count: number, rows: number): void {
  view.setUint32(0, MAGIC);
  view.setUint16(4, BASIC_VERSION);
  view.setInt8(6, level);
  view.setUint8(7, form);
  writeCounter(view, 8, first);
  view.setUint16(16, count);
  view.setUint16(18, rows);
}

function readRow(ref: PageRef, view: DataView, at: number, index: number, baseIndex: number): BlockEntry {
  const generation = counterAt(ref, view, at) as Generation;
  if (generation === 0) throw damaged(ref, `has a partial entry without a block object for block ${index}`);
  const base = counterAt(ref, view, at + 8) as Generation;
  const [presenceHigh, presenceLow] = [view.getUint32(at + 16), view.getUint32(at + 20)];
  return fromBitmapForm(index, { generation, base, baseIndex, presenceHigh, presenceLow });
}

/** Reads a counter from verified bytes. No writer produces a value beyond the safe integer range. */
function counterAt(ref: PageRef, view: DataView, at: number, ignoredHighBits = 0): number {
  const value = ((view.getUint32(at) & ~ignoredHighBits) >>> 0) * TWO_TO_32 + view.getUint32(at + 4);
  if (!Number.isSafeInteger(value)) throw damaged(ref, `has an invalid number at byte ${at}`);
  return value;
}

function damaged(ref: PageRef, what: string): ArchipelagoError {
  return new ArchipelagoError('corrupt', `${pageName(ref)} ${what}`, {
    hint: 'restore the page, or the volume from a snapshot',
  });
}

function newer(ref: PageRef, what: string): ArchipelagoError {
  return new ArchipelagoError(
    'unsupported-version',
    `${pageName(ref)} ${what}; this program supports ${PAGE_VERSION}`,
    {
      hint: 'update this node',
    },
  );
}
