/** What a table holds: its tree, and over that what has changed since the last fold. */
import { assert, type Generation } from '../../base/index.ts';
import type { NamesChange } from '../core/types.ts';
import type { ContentChange, LogContent, LogFold } from '../open-log-types.ts';
import type { ByteString } from './core/byte-string.ts';
import { decodeNames, type NameChange } from './core/change.ts';
import { overlaid } from './core/overlaid.ts';
import { SortedMap } from './core/sorted-map.ts';
import { type FoundLeaf, type NameTree, rowsOf } from './name-tree.ts';
import { TableFold } from './table-fold.ts';

export interface TableSizes {
  readonly foldAfterBytes: number;
  readonly pageBytes: number;
}

export const SIZES: TableSizes = { foldAfterBytes: 32 << 20, pageBytes: 32 << 10 };

export class TableContent implements LogContent<NamesChange> {
  /**
   * Names come in any order, so a fold may write every leaf anew: the more changes it has, the less it writes for each.
   */
  readonly foldAfterBytes: number;
  readonly smallJournalBytes: number;
  /** Each page takes some time to make; others have their turn in between. */
  readonly pageWrites = 1;
  readonly isOrdered = true;
  readonly isSelfContained = true;
  tree: NameTree;
  private readonly pageBytes: number;
  /** Of the journal, since the last fold began. */
  recentBytes = 0;
  private recent = new SortedMap<ByteString | null>();
  /** What is being folded. */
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
    assert(this.folding === null, 'one fold ends before the next begins');
    this.folding = this.recent;
    this.recent = new SortedMap();
    this.recentBytes = 0;
    return new TableFold(this.tree, this.folding, this.pageBytes, generation, firstSequence);
  }

  written({ root }: LogFold): void {
    this.tree = this.tree.at(root);
    this.folding = null;
  }

  /** All changes that the tree lacks, in key order. Nothing may change meanwhile. */
  changes(): Iterable<NameChange> {
    return overlaid(this.folding?.range('', null) ?? [], this.recent.range('', null), 'ascending');
  }

  /** What has changed since the last fold: null for what was removed, undefined for what only the tree knows. */
  changed(key: ByteString): ByteString | null | undefined {
    const cell = this.recent.get(key);
    return cell === undefined ? this.folding?.get(key) : cell;
  }

  /**
   * What there is from `from` on and before `to`, all of which is in one leaf of the present tree. Null for what was
   * removed.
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
