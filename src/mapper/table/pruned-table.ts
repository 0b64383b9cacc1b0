/**
 * A table without its missing and corrupt pages. Every page is read from the store, never from a shared cache. The
 * pages above a dropped one are replaced in memory, so the result is an ordinary tree that can be read, and
 * checkpointed together with further changes.
 */
import { ArchipelagoError, crc32, type Generation, nextTurn, type PageRef } from '../../base/index.ts';
import type { BlockStore, VolumeStore } from '../../blocker/index.ts';
import type { CheckpointPage } from '../core/checkpoint.ts';
import { encodeHeader } from '../core/header.ts';
import { FIRST_PAGE_SEQUENCE } from '../core/live.ts';
import { PageCache } from '../page-cache.ts';
import type { ByteString } from './core/byte-string.ts';
import type { KeyChange } from './core/change.ts';
import { encodePage, encodeRef, type Row, TablePage } from './core/page.ts';
import { KeyTree } from './key-tree.ts';
import type { TableState } from './salvaged-log.ts';
import { StoredTable } from './stored-table.ts';
import { TableCheckpoint } from './table-checkpoint.ts';
import { SIZES } from './table-content.ts';

const CACHE_BYTES = 8 << 20;

/** A page that is missing or corrupt. The pages below it are lost with it. */
export interface LostPage {
  readonly reason: string;
  /** Inclusive; empty at the start of the table. */
  readonly from: ByteString;
  /** Exclusive; null at the end of the table. */
  readonly to: ByteString | null;
  readonly records: number;
}

export interface PruneOptions {
  readonly store: Pick<BlockStore, 'readPage'>;
  /** The generation of the new pages. No page in the store may have it. */
  readonly generation: Generation;
  /** Throws unless a missing page is still needed: garbage collection may have removed it after a newer checkpoint. */
  readonly confirmMissing?: (page: PageRef, from: ByteString) => Promise<void>;
  /** Called with the number of records in each leaf or lost subtree. */
  readonly progress: (records: number) => void;
}

export class PrunedTable {
  /** In key order. */
  readonly lost: LostPage[] = [];
  /** The number of intact pages. */
  pages = 0;
  private readonly options: PruneOptions;
  private readonly journal: TableState['journal'];
  /** By sequence number. */
  private readonly replacements = new Map<number, CheckpointPage>();
  private tree: KeyTree;
  /** A salted page proves that the cluster's level allows further ones. */
  private isSalted = false;

  private constructor(journal: TableState['journal'], options: PruneOptions) {
    this.options = options;
    this.journal = journal;
    const readPage = async (generation: Generation, sequence: number) =>
      (generation === options.generation && this.replacements.get(sequence)?.bytes) ||
      options.store.readPage(generation, sequence);
    this.tree = new KeyTree({ readPage }, new PageCache({ storedBytes: CACHE_BYTES }), null);
  }

  /** Fails on any error that does not prove a page missing or corrupt, such as a timeout or an I/O error. */
  static async read({ root, journal }: TableState, options: PruneOptions): Promise<PrunedTable> {
    const table = new PrunedTable(journal, options);
    table.tree = table.tree.at(root && (await table.prune(root, '', null)));
    return table;
  }

  /** The surviving entries with the journal's changes applied, including changes in lost ranges. */
  get content(): StoredTable {
    return new StoredTable(this.tree, this.journal);
  }

  /**
   * Makes the content and `changes` durable in one atomic step: the replacement of the header. The new journal starts
   * at `segment`. Call it once.
   */
  async checkpoint(log: VolumeStore, changes: Iterable<KeyChange>, segment: number): Promise<void> {
    const { generation } = this.options;
    for (const [key, cell] of changes) this.journal.set(key, cell);
    for (const { sequence, bytes } of this.replacements.values()) await log.writePage(generation, sequence, bytes);
    const checkpoint = new TableCheckpoint(
      this.tree,
      this.journal,
      SIZES.pageBytes,
      generation,
      FIRST_PAGE_SEQUENCE + this.replacements.size,
      this.isSalted,
    );
    for await (const { sequence, bytes } of checkpoint.pages) await log.writePage(generation, sequence, bytes);
    await log.sync();
    const generations = { namingGeneration: generation, liveGenerations: [generation], uncleanGenerations: [] };
    await log.writeHeader(
      encodeHeader(log.volume, log.epoch, {
        ...generations,
        nextPageSequence: checkpoint.nextSequence,
        root: checkpoint.root,
        segment,
      }),
    );
    await log.dropSegments(segment);
  }

  /** Returns `ref` itself for an intact subtree, and null if nothing is left of it. */
  private async prune(ref: PageRef, from: ByteString, to: ByteString | null): Promise<PageRef | null> {
    await nextTurn();
    const page = await this.verify(ref, from);
    if (typeof page === 'string' || page.level === 0) this.options.progress(ref.blocks);
    if (typeof page === 'string') {
      this.lost.push({ reason: page, from, to, records: ref.blocks });
      return null;
    }
    this.pages++;
    if (page.level === 0) return ref;
    const lostBefore = this.lost.length;
    const rows: Row[] = [];
    let blocks = 0;
    for (let row = 0; row < page.count; row++) {
      const child = await this.prune(
        page.child(row),
        row === 0 ? from : page.key(row),
        row + 1 < page.count ? page.key(row + 1) : to,
      );
      if (child === null) continue;
      rows.push({ key: rows.length === 0 ? from : page.key(row), cell: encodeRef(child) });
      blocks += child.blocks;
    }
    if (this.lost.length === lostBefore) return ref;
    if (rows.length === 0) return null;
    const name = { generation: this.options.generation, sequence: FIRST_PAGE_SEQUENCE + this.replacements.size };
    const bytes = encodePage(page.level, rows);
    this.replacements.set(name.sequence, { ...name, bytes });
    return { ...name, checksum: crc32(bytes), blocks };
  }

  /** Returns the page, or the reason why it is lost. One bad read proves nothing, so a page is lost only after two. */
  private async verify(ref: PageRef, from: ByteString): Promise<TablePage | string> {
    for (let isLast = false; ; isLast = true) {
      try {
        const page = new TablePage(ref, await this.options.store.readPage(ref.generation, ref.sequence));
        this.isSalted ||= page.isSalted;
        return page;
      } catch (error) {
        if (!(error instanceof ArchipelagoError) || (error.code !== 'not-found' && error.code !== 'corrupt'))
          throw error;
        if (!isLast) continue;
        if (error.code === 'not-found') await this.options.confirmMissing?.(ref, from);
        return error.message;
      }
    }
  }
}
