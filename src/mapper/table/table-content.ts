/** The content of a table: its tree, overlaid with the changes since the last checkpoint. */
import { assert, type Generation } from '../../base/index.ts';
import type { NamesChange } from '../core/types.ts';
import type { ContentChange, LogContent, LogFold } from '../open-log-types.ts';
import type { ByteString } from './core/byte-string.ts';
import { decodeNames, type NameChange } from './core/change.ts';
import { overlaid } from './core/overlay.ts';
import { SortedMap } from './core/sorted-map.ts';
import { type FoundLeaf, type NameTree, rowsOf } from './key-tree.ts';
import { TableFold } from './table-checkpoint.ts';

export interface TableSizes {
  readonly foldAfterBytes: number;
  readonly pageBytes: number;
}

export const SIZES: TableSizes = { foldAfterBytes: 32 << 20, pageBytes: 32 << 10 };

export class TableContent implements LogContent<NamesChange> {
  /**
   * Keys arrive in any order, so a checkpoint may rewrite every leaf. The more changes it includes, the lower the write
   * amplification.
   */
  readonly foldAfterBytes: number;
  readonly smallJournalBytes: number;
  /** Encoding a page takes CPU time, so other work must be able to run between pages. */
  readonly pageWrites = 1;
  readonly isOrdered = true;
  readonly isSelfContained = true;
  tree: NameTree;
  private readonly pageBytes: number;
  /** Journal bytes since the last checkpoint started. */
  recentBytes = 0;
  private recent = new SortedMap<ByteString | null>();
  /** The changes in the checkpoint in progress. */
  private folding: SortedMap<ByteString | null> | null = null;

  constructor(tree: NameTree, { foldAfterBytes, pageBytes }: TableSizes) {
    this.tree = tree;
    this.pageBytes = pageBytes;
    this.foldAfterBytes = foldAfterBytes;
    this.smallJournalBytes = foldAfterBytes;
  }

  takes(change: ContentChange): change is NamesChange {
    return change.kind === 'names';
  }

  applyNow({ bytes }: NamesChange): boolean {
    for (const [key, cell] of decodeNames(bytes)) this.recent.set(key, cell);
    this.recentBytes += bytes.byteLength;
    return true;
  }

  async apply(change: NamesChange): Promise<void> {
    this.applyNow(change);
  }

  fold(generation: Generation, firstSequence: number): LogFold {
    assert(this.folding === null, 'one checkpoint ends before the next starts');
    this.folding = this.recent;
    this.recent = new SortedMap();
    this.recentBytes = 0;
    return new TableFold(this.tree, this.folding, this.pageBytes, generation, firstSequence);
  }

  written({ root }: LogFold): void {
    this.tree = this.tree.at(root);
    this.folding = null;
  }

  /** Returns all changes that the tree lacks, in key order. The table must not change during the iteration. */
  changes(): Iterable<NameChange> {
    return overlaid(this.folding?.range('', null) ?? [], this.recent.range('', null), 'ascending');
  }

  /**
   * Returns the cell written since the last checkpoint, null if the key was removed, or undefined if it is unchanged.
   */
  changed(key: ByteString): ByteString | null | undefined {
    const cell = this.recent.get(key);
    return cell === undefined ? this.folding?.get(key) : cell;
  }

  /**
   * Returns the entries from `from` (inclusive) to `to` (exclusive), which must lie within one leaf of the current
   * tree. Removed keys have a null cell.
   */
  range(
    { page }: FoundLeaf,
    from: ByteString,
    to: ByteString,
    order: 'ascending' | 'descending',
  ): Iterable<NameChange> {
    const of = (changes: SortedMap<ByteString | null>) =>
      order === 'ascending' ? changes.range(from, to) : changes.descending(from, to);
    const stored = rowsOf(page, from, to, order);
    return overlaid(this.folding === null ? stored : overlaid(stored, of(this.folding), order), of(this.recent), order);
  }
}
