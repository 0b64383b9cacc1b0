/**
 * The object index on a store that can run full. The store's reserve must hold a takeover, which copies the journal,
 * and a checkpoint, which may rewrite every page. So the journal is kept short on a small store, and the reserve grows
 * with the index.
 */
import { ArchipelagoError, type Clock, type Log, type PageRef, pause } from '../../base/index.ts';
import type { BlockStore, IndexReserve } from '../../blocker/index.ts';
import type { OpenTable, Table } from '../../mapper/index.ts';
import type { UploadGenerations } from './upload-generations.ts';

/** The usual size of a full page. */
const PAGE_BYTES = 32 << 10;
/** Sealing makes a full page slightly longer, so it occupies one more block of the file system. */
const SEALED_PAGE_BYTES = PAGE_BYTES + (4 << 10);
const LEAST_RESERVED_BYTES = 64 << 10;
/** The delay before a checkpoint that ran out of space is retried. */
const RETRY_MS = 5000;
/**
 * When free space is scarce, gateways release the generation of small uploads within this time (`block-ids.ts`,
 * `gateway-generations.ts`).
 */
const RELEASE_MS = 2000;
/** How often a store that is running full is checked for its first class. */
const LIST_CLASSES_MS = 1000;
/** The most bytes of one upload that the store's statistics can still be missing at its commit. */
const MAX_UNMEASURED_BYTES = 64 << 20;

export interface IndexSpaceOptions {
  readonly table: OpenTable;
  readonly store: Pick<BlockStore, 'uploads' | 'indexReserve' | 'cipher' | 'classes'>;
  readonly generations: Pick<UploadGenerations, 'endUnreported'>;
  readonly requestCollection: () => Promise<unknown>;
  readonly clock: Clock;
  readonly log: Log;
}

export class IndexSpace {
  /** The table that requests must use. */
  readonly table: Table;
  private readonly options: IndexSpaceOptions;
  private checkpointing: Promise<void> | null = null;
  private retryAtMs = 0;
  private listAtMs = 0;
  /** The last checkpoint failed: its changes are still in the journal. */
  private isUnfinished = false;
  private isReserving = false;
  private reservedBytes = 0;
  private longestJournalBytes = 0;
  private counted: { readonly root: PageRef | null; readonly leaves: number } = { root: null, leaves: 0 };

  constructor(options: IndexSpaceOptions) {
    this.options = options;
    const { table, store } = options;
    const guarded: Table = {
      get: (key) => table.get(key),
      scan: (query) => table.scan(query),
      scanValues: (query) => table.scanValues(query),
      change: async (keys, decide) => {
        await this.beforeChange();
        return table.change(keys, decide);
      },
    };
    this.table = store.uploads === undefined ? table : guarded;
    this.updateReserve();
  }

  /**
   * For the step that makes the index grow: throws `no-space` when uploads are refused. `dataBytes` are those of a new
   * upload. The owner sees the commits of all gateways, and Ceph's statistics may not show their data yet.
   */
  readonly admit = (dataBytes: number): void => {
    const { uploads, indexReserve, classes } = this.options.store;
    this.recordGate?.admitRecord();
    if (indexReserve === undefined && !classes?.isInUse)
      uploads?.recordWritten(Math.min(dataBytes, MAX_UNMEASURED_BYTES));
  };

  /** With storage classes, a full class must not stop the uploads to the others. */
  private get recordGate(): BlockStore['uploads'] {
    const { classes, uploads } = this.options.store;
    return classes?.recordGate ?? uploads;
  }

  /** Ends the generations that no upload uses any more, if free space is scarce. GC skips open generations. */
  async endIdleGenerations(): Promise<void> {
    const { store, generations, clock } = this.options;
    await store.uploads?.refresh();
    if (!store.uploads?.isScarce) return;
    await pause(clock, RELEASE_MS);
    generations.endUnreported();
  }

  /** Lack of space is no error: garbage collection must still run, and frees the pages of earlier checkpoints. */
  async checkpoint(): Promise<void> {
    const { table, clock, log } = this.options;
    try {
      if (table.hasChanges || this.isUnfinished) await table.checkpoint();
      this.isUnfinished = false;
      this.updateReserve();
    } catch (error) {
      this.isUnfinished = true;
      if (ArchipelagoError.from(error, 'checkpoint').code !== 'no-space') throw error;
      this.retryAtMs = clock.nowMs() + RETRY_MS;
      log.warn({}, 'the store has no space for a checkpoint of the object index');
    }
  }

  private async beforeChange(): Promise<void> {
    const { table, store, clock } = this.options;
    this.updateReserve();
    const limitBytes = store.indexReserve?.journalLimitBytes ?? Number.POSITIVE_INFINITY;
    if (table.recentBytes > limitBytes && clock.nowMs() >= this.retryAtMs) this.checkpointing ??= this.shortenJournal();
    await this.checkpointing;
    await this.recordGate?.refresh();
    await this.noticeClasses();
  }

  /** Until this process reads the list of classes, the gate of the default class admits the records of all. */
  private async noticeClasses(): Promise<void> {
    const { store, clock } = this.options;
    if (store.classes?.isInUse !== false || !this.recordGate?.isScarce || clock.nowMs() < this.listAtMs) return;
    this.listAtMs = clock.nowMs() + LIST_CLASSES_MS;
    await store.classes.list();
    await this.recordGate?.refresh();
  }

  private async shortenJournal(): Promise<void> {
    const { requestCollection, log } = this.options;
    // A failed checkpoint does not fail the change: the journal keeps everything.
    await this.checkpoint().catch((error: unknown) => {
      this.retryAtMs = this.options.clock.nowMs() + RETRY_MS;
      log.warn({ error: String(error) }, 'a checkpoint of the object index failed');
    });
    this.checkpointing = null;
    requestCollection().catch((error: unknown) =>
      log.info({ error: String(error) }, 'garbage collection of superseded pages was not requested'),
    );
  }

  private updateReserve(): void {
    const { store, log } = this.options;
    if (store.indexReserve === undefined || this.isReserving) return;
    this.isReserving = true;
    this.reserve(store.indexReserve)
      .catch((error: unknown) =>
        log.debug({ error: String(error) }, 'the reserve was not resized; the next change tries again'),
      )
      .finally(() => {
        this.isReserving = false;
      });
  }

  private async reserve(reserve: IndexReserve): Promise<void> {
    const { tree, recentBytes } = this.options.table;
    this.longestJournalBytes = Math.max(this.longestJournalBytes, recentBytes);
    if (tree.root !== this.counted.root) this.counted = { root: tree.root, leaves: await countLeaves(tree, tree.root) };
    const pageBytes = this.options.store.cipher === undefined ? PAGE_BYTES : SEALED_PAGE_BYTES;
    const neededBytes = Math.max(LEAST_RESERVED_BYTES, this.counted.leaves * pageBytes + this.longestJournalBytes);
    if (neededBytes <= this.reservedBytes && neededBytes > this.reservedBytes / 2) return;
    const bytes = neededBytes * 1.125;
    await reserve.reserveForIndex(bytes);
    this.reservedBytes = bytes;
  }
}

/** Reads interior pages only. */
async function countLeaves(tree: OpenTable['tree'], ref: PageRef | null): Promise<number> {
  if (ref === null) return 0;
  const page = await tree.page(ref);
  if (page.level <= 1) return page.level === 0 ? 1 : page.count;
  let leaves = 0;
  for (let row = 0; row < page.count; row++) leaves += await countLeaves(tree, page.child(row));
  return leaves;
}
