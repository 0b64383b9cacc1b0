/** Finds the recorded damage of content without checksums: copies of snapshots, and objects of version 0.3.0. */
import type { BlockStore } from '../../blocker/index.ts';
import { type DamageEntry, damageKey } from '../../registry/index.ts';
import { locateBlocks } from '../../volume/index.ts';
import { BLOCK_BYTES } from '../core/pieces.ts';
import type { ObjectRecord } from '../core/records.ts';
import { blockAt } from './content-reader.ts';

export class UncheckedDamage {
  private readonly store: BlockStore;
  private readonly entries: readonly DamageEntry[];
  private readonly places: ReadonlyMap<string, number>;

  constructor(store: BlockStore, entries: readonly DamageEntry[]) {
    this.store = store;
    this.entries = entries;
    this.places = new Map(entries.map((entry, place) => [damageKey(entry), place]));
  }

  /** Returns the entries that concern each range of `BLOCK_BYTES`, by its offset. */
  async byRange(record: ObjectRecord): Promise<Map<number, DamageEntry[]>> {
    const { snapshot, blockBytes } = record;
    const ranges = new Map<number, DamageEntry[]>();
    if (this.entries.length === 0) return ranges;
    const uses = snapshot ? await locateBlocks(this.store, snapshot.root, this.entries) : this.usesInBlocks(record);
    for (const { place, block } of uses) {
      const start = block * blockBytes;
      for (let offset = start - (start % BLOCK_BYTES); offset < start + blockBytes; offset += BLOCK_BYTES)
        ranges.set(offset, [...(ranges.get(offset) ?? []), this.entries[place]!]);
    }
    return ranges;
  }

  private *usesInBlocks(record: ObjectRecord) {
    const count = record.blocks.reduce((sum, run) => sum + run.count, 0);
    for (let block = 0; block < count; block++) {
      const place = this.places.get(damageKey(blockAt(record, block * record.blockBytes).piece.block!));
      if (place !== undefined) yield { place, block };
    }
  }
}
