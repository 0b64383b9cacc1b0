/**
 * Visits the pages reachable from a table's root, and the blocks that its entries reference. The caller does the I/O.
 */
import type { Generation, PageRef, VolumeId } from '../../../base/index.ts';
import type { KeysChange } from '../../core/types.ts';
import type { ByteString } from './byte-string.ts';
import { blocksOf } from './cell.ts';
import { TablePage } from './page.ts';
import { RecordCodec, type RecordStore } from './record-codec.ts';

export type VisitBlock = (generation: Generation, index: number) => void;

export class TableWalk {
  private readonly isNew: (page: PageRef) => boolean;
  private readonly visit: VisitBlock;
  private readonly waiting: PageRef[] = [];

  /** A page for which `isNew` returns false is skipped with its subtree. */
  constructor(isNew: (page: PageRef) => boolean, visit: VisitBlock) {
    this.isNew = isNew;
    this.visit = visit;
  }

  add(root: PageRef | null): void {
    if (root !== null && this.isNew(root)) this.waiting.push(root);
  }

  /** Returns the next page to read and pass to `supply`. */
  next(): PageRef | null {
    return this.waiting.pop() ?? null;
  }

  /** Throws `corrupt` for invalid bytes. */
  supply(ref: PageRef, bytes: Uint8Array): void {
    const page = new TablePage(ref, bytes);
    for (let row = 0; row < page.count; row++) {
      if (page.level > 0) this.add(page.child(row));
      else visitCell(page.cell(row), this.visit);
    }
  }
}

/** Returns a function that visits the blocks that a journal record of the table references. */
export function recordVisitor(store: RecordStore, table: VolumeId, visit: VisitBlock): (record: KeysChange) => void {
  const codec = new RecordCodec(store, table);
  return (record) => {
    for (const [, cell] of codec.decode(record)) if (cell !== null) visitCell(cell, visit);
  };
}

function visitCell(cell: ByteString, visit: VisitBlock): void {
  for (const { generation, first, count } of blocksOf(cell))
    for (let index = first; index < first + count; index++) visit(generation, index);
}
