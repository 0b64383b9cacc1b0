/** Finds out whether an object has a block, and with it a checksum from the time of the upload. */
import { ArchipelagoError, type Generation } from '../../base/index.ts';
import type { ObjectName } from '../../blocker/index.ts';
import { snapshotMapOf } from '../core/hashmaps.ts';
import { hasPieces } from '../core/pieces.ts';
import type { ObjectRecord } from '../core/records.ts';
import type { ContentReader } from './content-reader.ts';
import { contentsFrom, type ScanCalls } from './scanned-content.ts';

/**
 * No index leads from a block to its objects, so this scans them all: once, and again for each further generation that
 * objects have. The blocks that volumes have written need no second scan.
 */
export class UploadedBlocks {
  private readonly index: ScanCalls;
  private readonly reader: ContentReader;
  /** Null before the first scan. */
  private generations: ReadonlySet<Generation> | null = null;
  private readonly indexes = new Map<Generation, ReadonlySet<number>>();

  constructor(index: ScanCalls, reader: ContentReader) {
    this.index = index;
    this.reader = reader;
  }

  async has({ generation, index }: ObjectName, pace: () => Promise<void>): Promise<boolean> {
    if (this.generations?.has(generation) === false) return false;
    if (!this.indexes.has(generation)) await this.scan(generation, pace);
    return this.indexes.get(generation)!.has(index);
  }

  private async scan(wanted: Generation, pace: () => Promise<void>): Promise<void> {
    const [generations, indexes] = [new Set<Generation>(), new Set<number>()];
    for await (const { record } of contentsFrom(this.index, '', pace))
      for await (const { generation, index } of this.blocksOf(record)) {
        generations.add(generation);
        if (generation === wanted) indexes.add(index);
      }
    this.generations = generations;
    this.indexes.set(wanted, indexes);
  }

  private async *blocksOf(record: ObjectRecord): AsyncGenerator<ObjectName> {
    if (snapshotMapOf(record) !== null) return;
    if (!hasPieces(record)) {
      for (const { generation, first, count } of record.blocks)
        for (let index = first; index < first + count; index++) yield { generation, index };
      return;
    }
    try {
      for await (const { block } of this.reader.pieces(record, '')) if (block !== null) yield block;
    } catch (error) {
      // The object was deleted during the scan.
      if (!(error instanceof ArchipelagoError) || error.code !== 'not-found') throw error;
    }
  }
}
