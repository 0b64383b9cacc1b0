/** The content of a table: its tree, overlaid with the changes since the last checkpoint. */
import { assert, type Generation } from '../../base/index.ts';
import type { KeysChange } from '../core/types.ts';
import type { ContentChange, LogCheckpoint, LogContent } from '../open-log-types.ts';
import type { ByteString } from './core/byte-string.ts';
import type { KeyChange } from './core/change.ts';
import { overlay } from './core/overlay.ts';
import type { RecordCodec } from './core/record-codec.ts';
import { SortedMap } from './core/sorted-map.ts';
import { type KeyTree, type LeafRange, rowsOf } from './key-tree.ts';
import { TableCheckpoint } from './table-checkpoint.ts';

export interface TableSizes {
  readonly checkpointAfterBytes: number;
  readonly pageBytes: number;
}

export const SIZES: TableSizes = { checkpointAfterBytes: 32 << 20, pageBytes: 32 << 10 };

export class TableContent implements LogContent<KeysChange> {
  /**
   * Keys arrive in any order, so a checkpoint may rewrite every leaf. The more changes it includes, the lower the write
   * amplification.
   */
  readonly checkpointAfterBytes: number;
  readonly smallJournalBytes: number;
  /** A large table has tens of thousands of pages in a checkpoint, and each write waits for the disk or the network. */
  readonly pageWrites = 8;
  readonly isOrdered = true;
  readonly isSelfContained = true;
  tree: KeyTree;
  private readonly codec: RecordCodec;
  private readonly pageBytes: number;
  private readonly saltsPages: () => boolean;
  /** Journal bytes since the last checkpoint started. */
  recentBytes = 0;
  private recent = new SortedMap<ByteString | null>();
  /** The changes in the checkpoint in progress. */
  private checkpointing: SortedMap<ByteString | null> | null = null;

  constructor(
    tree: KeyTree,
    codec: RecordCodec,
    { checkpointAfterBytes, pageBytes }: TableSizes,
    saltsPages = () => false,
  ) {
    this.saltsPages = saltsPages;
    this.tree = tree;
    this.codec = codec;
    this.pageBytes = pageBytes;
    this.checkpointAfterBytes = checkpointAfterBytes;
    this.smallJournalBytes = checkpointAfterBytes;
  }

  takes(change: ContentChange): change is KeysChange {
    return change.kind === 'keys';
  }

  applyNow(change: KeysChange): boolean {
    for (const [key, cell] of this.codec.decode(change)) this.recent.set(key, cell);
    this.recentBytes += change.bytes.byteLength;
    return true;
  }

  async apply(change: KeysChange): Promise<void> {
    this.applyNow(change);
  }

  checkpoint(generation: Generation, firstSequence: number): LogCheckpoint {
    assert(this.checkpointing === null, 'one checkpoint ends before the next starts');
    this.checkpointing = this.recent;
    this.recent = new SortedMap();
    this.recentBytes = 0;
    return new TableCheckpoint(
      this.tree,
      this.checkpointing,
      this.pageBytes,
      generation,
      firstSequence,
      this.saltsPages(),
    );
  }

  written({ root, replaced }: TableCheckpoint): void {
    this.tree = this.tree.at(root, replaced);
    this.checkpointing = null;
  }

  /** Returns all changes that the tree lacks, in key order. The table must not change during the iteration. */
  changes(): Iterable<KeyChange> {
    return overlay(this.checkpointing?.range('', null) ?? [], this.recent.range('', null), 'ascending');
  }

  /**
   * Returns the cell written since the last checkpoint, null if the key was removed, or undefined if it is unchanged.
   */
  changed(key: ByteString): ByteString | null | undefined {
    const cell = this.recent.get(key);
    return cell === undefined ? this.checkpointing?.get(key) : cell;
  }

  /**
   * Returns the entries from `from` (inclusive) to `to` (exclusive), which must lie within one leaf of the current
   * tree. Removed keys have a null cell.
   */
  range({ page }: LeafRange, from: ByteString, to: ByteString, order: 'ascending' | 'descending'): Iterable<KeyChange> {
    const of = (changes: SortedMap<ByteString | null>) =>
      order === 'ascending' ? changes.range(from, to) : changes.descending(from, to);
    const stored = rowsOf(page, from, to, order);
    return overlay(
      this.checkpointing === null ? stored : overlay(stored, of(this.checkpointing), order),
      of(this.recent),
      order,
    );
  }
}
