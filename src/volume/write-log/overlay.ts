/**
 * The write log in memory, by 4 KiB page, with one bit for each sector of a page.
 *
 * A sector is *recorded* while a replay may apply a record to it: from the moment at which a write is logged, until a
 * cancel is applied or a stored `start` has passed its page. It is *dirty* while its last applied record is not home.
 * Only pages with dirty sectors hold data.
 *
 * Invariant: every dirty sector is recorded, and its record is in a frame at or after the `since` of its block. The
 * blocks with dirty sectors are linked in the order of `since`.
 */
import { type BufferPool, SECTOR_BYTES } from '../../base/index.ts';
import { type Frame, type LogRecord, PAGE_BYTES, type Range } from './frames.ts';

const SECTORS = PAGE_BYTES / SECTOR_BYTES;

export interface Piece {
  readonly offset: number;
  readonly data: Uint8Array;
}

interface Copy {
  readonly pieces: Piece[];
  /** The pool's buffer that holds the pieces. The receiver must release it. */
  readonly buffer: Uint8Array;
}

/** A point in the log: a frame, and the size of all applied frames before it. */
export interface LogPoint {
  readonly sequence: number;
  readonly bytes: number;
}

export class LoggedBlock {
  readonly index: number;
  readonly pages = new Map<number, Page>();
  dirtyPages = 0;
  /** Null unless the block has dirty sectors. */
  since: LogPoint | null = null;
  older: LoggedBlock | null = null;
  newer: LoggedBlock | null = null;

  constructor(index: number) {
    this.index = index;
  }
}

class Page {
  readonly block: LoggedBlock;
  readonly index: number;
  readonly offset: number;
  recorded = 0;
  dirty = 0;
  /** The dirty sectors whose current data the last write-home has taken. */
  taken = 0;
  data: Uint8Array | null = null;
  /** The last applied frame with data for this page. */
  sequence = 0;
  /** The logged writes to this page that are not applied yet. */
  reservations = 0;

  constructor(block: LoggedBlock, index: number, offset: number) {
    this.block = block;
    this.index = index;
    this.offset = offset;
  }

  /** Returns the sectors that a range touches. It must overlap the page. */
  sectorsOf({ offset, length }: Range): number {
    const from = Math.max(0, Math.floor((offset - this.offset) / SECTOR_BYTES));
    const to = Math.min(SECTORS, Math.ceil((offset + length - this.offset) / SECTOR_BYTES));
    return (1 << to) - (1 << from);
  }
}

export class LogOverlay {
  oldest: LoggedBlock | null = null;
  /** The pages of logged writes that are not applied yet. */
  reservedPages = 0;
  private newest: LoggedBlock | null = null;
  private readonly blockSizeBytes: number;
  private readonly pool: BufferPool;
  private readonly blocks = new Map<number, LoggedBlock>();
  private dirtyPages = 0;
  /** Free pages, at most an eighth as many as are dirty. The pool's bookkeeping costs more than copying a page. */
  private readonly spare: Uint8Array[] = [];
  /** The point after the last applied frame. A frame counts as the pages of its records, and one more. */
  private end: LogPoint = { sequence: 1, bytes: 0 };
  /** The pages that each frame from `storedStart` on has written. */
  private readonly pagesOfFrame = new Map<number, Page[]>();
  private storedStart = 1;

  constructor(blockSizeBytes: number, pool: BufferPool) {
    this.blockSizeBytes = blockSizeBytes;
    this.pool = pool;
  }

  /** True if no sector is recorded. */
  get isEmpty(): boolean {
    return this.blocks.size === 0;
  }

  get heldBytes(): number {
    return (this.dirtyPages + this.reservedPages) * PAGE_BYTES;
  }

  /** Returns false if a record of the range would add a block beyond `maxBlocks`. */
  fitsBlocks({ offset, length }: Range, maxBlocks: number): boolean {
    if (maxBlocks === Number.POSITIVE_INFINITY) return true;
    let added = 0;
    for (let index = Math.floor(offset / this.blockSizeBytes); index * this.blockSizeBytes < offset + length; index++)
      if (!this.blocks.has(index)) added++;
    return added === 0 || this.blocks.size + added <= maxBlocks;
  }

  /** Returns the size of the log that a block keeps from being released. */
  logBytesOf(block: LoggedBlock | null): number {
    return block?.since ? this.end.bytes - block.since.bytes : 0;
  }

  /** Sets the first frame of a replay. */
  startAt(sequence: number): void {
    this.storedStart = sequence;
    this.end = { sequence, bytes: 0 };
  }

  /** Marks the range of a write as recorded, before its frame is sent. */
  reserve(write: Range): void {
    for (let at = pageStart(write.offset); at < write.offset + write.length; at += PAGE_BYTES) {
      const page = this.pageAt(at);
      page.recorded |= page.sectorsOf(write);
      page.reservations++;
      this.reservedPages++;
    }
  }

  /** Applies the next frame, whose writes must be reserved. It copies their data. */
  apply({ sequence, records }: Frame): void {
    const pages: Page[] = [];
    for (const record of records) {
      if (record.data.byteLength === 0) this.cancel(record);
      else this.write(record, sequence, pages);
    }
    if (pages.length > 0) this.pagesOfFrame.set(sequence, pages);
    this.end = { sequence: sequence + 1, bytes: this.end.bytes + (pages.length + 1) * PAGE_BYTES };
  }

  /** Forgets the records below the `start` of a stored frame. */
  expire(start: number): void {
    for (; this.storedStart < start; this.storedStart++) {
      for (const page of this.pagesOfFrame.get(this.storedStart) ?? []) {
        if (page.sequence !== this.storedStart || page.reservations > 0) continue;
        page.block.pages.delete(page.index);
        if (page.block.pages.size === 0) this.blocks.delete(page.block.index);
      }
      this.pagesOfFrame.delete(this.storedStart);
    }
  }

  isRecorded(range: Range): boolean {
    for (const page of this.pagesIn(range)) if (page.recorded & page.sectorsOf(range)) return true;
    return false;
  }

  /** Returns the dirty parts of a range, ascending. */
  dirtyIn(range: Range): Range[] {
    return runsOf(this.pagesIn(range), range, dirtySectors);
  }

  /** Returns the parts of a range that are home, but that a replay would still apply. */
  recordedHomeIn(range: Range): Range[] {
    return runsOf(this.pagesIn(range), range, (page) => page.recorded & ~page.dirty);
  }

  /** Fills `into` from a range that is dirty throughout. */
  copy(offset: number, into: Uint8Array): void {
    const end = offset + into.byteLength;
    for (let at = pageStart(offset); at < end; at += PAGE_BYTES) {
      const from = Math.max(at, offset);
      into.set((this.pageAt(at).data as Uint8Array).subarray(from - at, end - at), from - offset);
    }
  }

  /** Copies dirty ranges, because later frames change the pages. */
  copyOf(ranges: readonly Range[]): Copy {
    const buffer = this.pool.take(ranges.reduce((sum, { length }) => sum + length, 0));
    let at = 0;
    const pieces = ranges.map(({ offset, length }) => {
      const data = buffer.subarray(at, at + length);
      at += length;
      this.copy(offset, data);
      return { offset, data };
    });
    return { pieces, buffer };
  }

  rangeOf({ index }: LoggedBlock): Range {
    return { offset: index * this.blockSizeBytes, length: this.blockSizeBytes };
  }

  /** Begins a write-home. Its pieces have all the block's records before `point`. */
  take(block: LoggedBlock): Copy & { point: LogPoint } {
    for (const page of block.pages.values()) page.taken = page.dirty;
    return { ...this.copyOf(this.dirtyIn(this.rangeOf(block))), point: this.end };
  }

  /** Ends a successful write-home. Sectors that were written meanwhile stay dirty. */
  wentHome(block: LoggedBlock, point: LogPoint): void {
    for (const page of block.pages.values()) this.clean(page, page.taken);
    if (block.since === null) return;
    this.unlink(block);
    this.link(block, point);
  }

  private write(record: LogRecord, sequence: number, pages: Page[]): void {
    const { offset, length, data } = record;
    for (let at = pageStart(offset); at < offset + length; at += PAGE_BYTES) {
      const page = this.pageAt(at);
      if (page.data === null) {
        page.data = this.spare.pop() ?? this.pool.take(PAGE_BYTES);
        this.dirtyPages++;
        if (page.block.dirtyPages++ === 0) this.link(page.block, this.end);
      }
      const from = Math.max(at, offset);
      const isWithinPage = from === offset && offset + length <= at + PAGE_BYTES;
      page.data.set(isWithinPage ? data : data.subarray(from - offset, at + PAGE_BYTES - offset), from - at);
      const sectors = page.sectorsOf(record);
      page.recorded |= sectors;
      page.dirty |= sectors;
      page.taken &= ~sectors;
      page.sequence = sequence;
      page.reservations--;
      this.reservedPages--;
      pages.push(page);
    }
  }

  private cancel(range: Range): void {
    for (const page of this.pagesIn(range)) {
      page.recorded &= ~page.sectorsOf(range);
      this.clean(page, page.sectorsOf(range));
    }
  }

  private clean(page: Page, sectors: number): void {
    page.dirty &= ~sectors;
    if (page.dirty !== 0 || page.data === null) return;
    this.spare.push(page.data);
    page.data = null;
    this.dirtyPages--;
    while (this.spare.length > this.dirtyPages >> 3) this.pool.release(this.spare.pop() as Uint8Array);
    if (--page.block.dirtyPages === 0) this.unlink(page.block);
  }

  /** The search passes only the blocks that became dirty during one write-home. */
  private link(block: LoggedBlock, since: LogPoint): void {
    let older = this.newest;
    while (older?.since && older.since.sequence > since.sequence) older = older.older;
    block.since = since;
    this.join(block, older === null ? this.oldest : older.newer);
    this.join(older, block);
  }

  private unlink(block: LoggedBlock): void {
    this.join(block.older, block.newer);
    block.since = null;
    block.older = null;
    block.newer = null;
  }

  private join(older: LoggedBlock | null, newer: LoggedBlock | null): void {
    if (older === null) this.oldest = newer;
    else older.newer = newer;
    if (newer === null) this.newest = older;
    else newer.older = older;
  }

  /** Returns the page that starts at `offset`, and creates it if necessary. */
  private pageAt(offset: number): Page {
    const blockIndex = Math.floor(offset / this.blockSizeBytes);
    let block = this.blocks.get(blockIndex);
    if (block === undefined) {
      block = new LoggedBlock(blockIndex);
      this.blocks.set(blockIndex, block);
    }
    const index = ((offset - blockIndex * this.blockSizeBytes) / PAGE_BYTES) | 0;
    let page = block.pages.get(index);
    if (page === undefined) {
      page = new Page(block, index, offset);
      block.pages.set(index, page);
    }
    return page;
  }

  /** Returns the pages that overlap a range, in any order. */
  private pagesIn({ offset, length }: Range): Page[] {
    const pages: Page[] = [];
    if (length === 0) return pages;
    const size = this.blockSizeBytes;
    const last = offset + length - 1;
    for (const block of collect(this.blocks, Math.floor(offset / size), Math.floor(last / size), [])) {
      const base = block.index * size;
      const to = Math.min(last - base, size - 1);
      collect(block.pages, Math.floor(Math.max(0, offset - base) / PAGE_BYTES), Math.floor(to / PAGE_BYTES), pages);
    }
    return pages;
  }
}

const dirtySectors = (page: Page): number => page.dirty;

function pageStart(offset: number): number {
  return Math.floor(offset / PAGE_BYTES) * PAGE_BYTES;
}

/** Adds the items from `first` to `last`. It visits the range or the map, whichever is smaller. */
function collect<Item extends { index: number }>(map: Map<number, Item>, first: number, last: number, into: Item[]) {
  if (last - first >= map.size) {
    for (const item of map.values()) if (item.index >= first && item.index <= last) into.push(item);
    return into;
  }
  for (let index = first; index <= last; index++) {
    const item = map.get(index);
    if (item !== undefined) into.push(item);
  }
  return into;
}

/** Joins the selected sectors into ranges, and clips those to `range`, which may be unaligned. */
function runsOf(pages: Page[], range: Range, select: (page: Page) => number): Range[] {
  const runs: { offset: number; length: number }[] = [];
  for (const page of pages.sort((a, b) => a.offset - b.offset)) {
    const sectors = select(page) & page.sectorsOf(range);
    for (let sector = 0; sectors >> sector !== 0; sector++) {
      if (((sectors >> sector) & 1) === 0) continue;
      const start = page.offset + sector * SECTOR_BYTES;
      const offset = Math.max(start, range.offset);
      const length = Math.min(start + SECTOR_BYTES, range.offset + range.length) - offset;
      const last = runs.at(-1);
      if (last !== undefined && last.offset + last.length === offset) last.length += length;
      else runs.push({ offset, length });
    }
  }
  return runs;
}
