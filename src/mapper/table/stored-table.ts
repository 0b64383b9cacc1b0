/** A read-only, point-in-time view of a table in the store, which needs no ownership. */
import { nextTurn, type VolumeId } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { decodeLog, mayHaveGaps } from '../log-damage.ts';
import { PageCache } from '../page-cache.ts';
import { type ByteString, toByteString, toBytes } from './core/byte-string.ts';
import { decodeCell } from './core/cell.ts';
import { overlay } from './core/overlay.ts';
import type { Row } from './core/page.ts';
import { RecordCodec } from './core/record-codec.ts';
import { SortedMap } from './core/sorted-map.ts';
import type { TableEntry } from './core/types.ts';
import { KeyTree, rowsOf } from './key-tree.ts';

const ROWS_PER_ITERATION = 256;

export class StoredTable {
  private readonly tree: KeyTree;
  private readonly journal: SortedMap<ByteString | null>;

  constructor(tree: KeyTree, journal: SortedMap<ByteString | null>) {
    this.tree = tree;
    this.journal = journal;
  }

  /**
   * Returns null if the store has no such log. Throws `corrupt`. Garbage collection must not run while the result is in
   * use.
   */
  static async read(store: BlockStore, volume: VolumeId, bootId: string): Promise<StoredTable | null> {
    const log = await store.readLog(volume);
    if (log === null) return null;
    const rules = { volume, bootId, isSelfContained: true, expected: null };
    const { checkpoint, replay } = decodeLog({ ...log, isCacheLost: mayHaveGaps(log, volume) }, rules);
    const table = new StoredTable(
      new KeyTree(store, new PageCache(), checkpoint?.header.root ?? null),
      new SortedMap(),
    );
    const codec = new RecordCodec(store, volume);
    for (const change of replay.changes) {
      if (change.kind === 'keys') for (const [key, cell] of codec.decode(change)) table.journal.set(key, cell);
    }
    return table;
  }

  /** Returns the cell of a key, or null. */
  async cell(key: ByteString): Promise<ByteString | null> {
    const changed = this.journal.get(key);
    return changed === undefined ? this.tree.find(key) : changed;
  }

  /** Yields the entries from `from` (inclusive) to `to` (exclusive), in key order. */
  async *entries(from: Uint8Array, to: Uint8Array): AsyncGenerator<TableEntry> {
    for await (const rows of this.rows(toByteString(from), toByteString(to))) {
      for (const { key, cell } of rows) yield { key: toBytes(key), ...decodeCell(cell) };
    }
  }

  /** Like `entries`, but undecoded and in batches. Yields to the event loop between batches. */
  async *rows(from: ByteString, to: ByteString): AsyncGenerator<Row[]> {
    let rows: Row[] = [];
    let looked = 0;
    for (let low = from; low < to; ) {
      const leaf = await this.tree.leafOf(low);
      const end = leaf.to !== null && leaf.to < to ? leaf.to : to;
      for (const [key, cell] of overlay(
        rowsOf(leaf.page, low, end, 'ascending'),
        this.journal.range(low, end),
        'ascending',
      )) {
        if (cell !== null) rows.push({ key, cell });
        if (++looked % ROWS_PER_ITERATION !== 0) continue;
        yield rows;
        rows = [];
        await nextTurn();
      }
      low = end;
    }
    yield rows;
  }
}
