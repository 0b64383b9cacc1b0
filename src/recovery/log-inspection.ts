/** Read-only inspection of logs and maps in the store, whether or not the registry has their volumes. */
import {
  ArchipelagoError,
  type Epoch,
  forEachBounded,
  type Generation,
  type PageRef,
  type VolumeId,
} from '../base/index.ts';
import { type BlockStore, type ObjectName, unlessLost } from '../blocker/index.ts';
import type { KeptSnapshotQuery, MapReport, MapSource } from '../cluster/recovery-messages.ts';
import {
  decodeHeader,
  isEmptyLog,
  objectsOf,
  PageWalk,
  type StoredJournal,
  StoredTable,
  storedJournal,
} from '../mapper/index.ts';
import { type SnapshotReferences, snapshotReferences } from '../objects/index-process.ts';
import { readStoredWrites } from '../volume/index.ts';

/** The number of concurrent lookups of block objects or logs. */
const PARALLEL = 16;
/** The magic number of an object index page. A log's header does not distinguish the object index from a volume. */
const TABLE_PAGE = 'ArTp';

/** Lists the logs that have a header or a journal. An empty log may stand in the place of a lost one. */
export async function listLogs(store: BlockStore): Promise<VolumeId[]> {
  const found = new Set(await listAllLogs(store));
  await forEachBounded([...found], PARALLEL, async (id) => {
    if (!(await hasContent(store, id))) found.delete(id);
  });
  return [...found];
}

async function hasContent(store: BlockStore, id: VolumeId): Promise<boolean> {
  if ((await store.readHeader(id)) !== null) return true;
  try {
    // `readLog` may have to write, which a full store refuses.
    const log = await (store.meter?.peekLog(id) ?? store.readLog(id));
    return log !== null && !isEmptyLog(log);
  } catch (error) {
    // One damaged log must not prevent a recovery. Its owner and GC get the same error.
    if (error instanceof ArchipelagoError && error.code === 'corrupt') return true;
    throw error;
  }
}

/** Includes empty logs. */
export async function listAllLogs(store: BlockStore): Promise<VolumeId[]> {
  const found = new Set<VolumeId>();
  for await (const batch of store.listLogs()) for (const id of batch) found.add(id);
  return [...found];
}

/** Returns the epoch of the log's last owner, or 0 if there is no log. */
export async function epochOf(store: BlockStore, id: VolumeId): Promise<Epoch> {
  return (await store.readLog(id))?.epoch ?? (0 as Epoch);
}

/**
 * Returns the hidden snapshots that the object index refers to, or null if its log is missing. Throws `corrupt` or
 * `not-found` for a damaged index.
 */
export async function keptSnapshotsOf(
  store: BlockStore,
  { id, known }: KeptSnapshotQuery,
): Promise<SnapshotReferences | null> {
  // With an empty boot id, gaps in the unsynced tail do not count as damage. The owner checks that when it opens the
  // index.
  const table = await StoredTable.read(store, id, '');
  return table && snapshotReferences(table, new Set(known));
}

/**
 * Looks up every block of a map. Damage is reported; any other failure of the store is thrown, because a retry may
 * succeed.
 */
export async function blocksOf(store: BlockStore, { id, root }: MapSource): Promise<MapReport> {
  const inspection = new Inspection(store);
  try {
    await inspection.walk(id === null ? root : await inspection.readLog(id, root));
  } catch (error) {
    inspection.recordDamage(error);
    if (inspection.report.content !== 'table') inspection.report.content = 'unreadable';
  }
  await inspection.locateNewest();
  return inspection.report;
}

class Inspection {
  readonly report: { -readonly [Key in keyof MapReport]: MapReport[Key] } = {
    content: 'volume',
    hasCheckpoint: false,
    blocks: 0,
    loggedEndBytes: 0,
    isRootMissing: false,
    problem: null,
  };
  private readonly store: BlockStore;
  /** Blocks of the journal or of one page that are still to be looked up. */
  private readonly pending: (ObjectName & { readonly block: number })[] = [];
  private journal: StoredJournal | null = null;
  private logId: VolumeId | null = null;
  private newest: ObjectName | null = null;

  constructor(store: BlockStore) {
    this.store = store;
  }

  /** Returns the root of the map. */
  async readLog(id: VolumeId, initialRoot: PageRef | null): Promise<PageRef | null> {
    let log = await this.store.readLog(id);
    if (log?.header && decodeHeader(log.header, id).header.hasSlots) {
      await this.readWriteLog(id);
      // An owner may have written data home, and emptied its slot, since the first read.
      log = await this.store.readLog(id);
    }
    if (log === null) return initialRoot;
    const journal = storedJournal(log, id);
    this.journal = journal;
    this.logId = id;
    this.report.hasCheckpoint = journal.checkpoint !== null;
    if (journal.isOfTable) this.report.content = 'table';
    for (const [block, entry] of journal.blocks)
      for (const { generation, index } of objectsOf(entry)) this.visit(generation, index, block);
    return journal.checkpoint === null ? initialRoot : journal.checkpoint.root;
  }

  /** Damage does not end the inspection: an accepted loss serves the map and the readable frames. */
  private async readWriteLog(id: VolumeId): Promise<void> {
    try {
      const { endBytes, damage } = await readStoredWrites(this.store, id);
      this.report.loggedEndBytes = endBytes;
      if (damage !== null) this.recordDamage(damage);
    } catch (error) {
      this.recordDamage(error);
    }
  }

  async walk(root: PageRef | null): Promise<void> {
    if (this.report.content === 'table') return;
    const walk = new PageWalk({ page: () => undefined, object: this.visitStored });
    walk.add(root);
    for (let page = walk.next(); page !== null; page = walk.next()) {
      try {
        const bytes = await this.store.readPage(page.generation, page.sequence);
        if (
          page.level === null &&
          Buffer.from(bytes.subarray(0, TABLE_PAGE.length)).toString('latin1') === TABLE_PAGE
        ) {
          this.report.content = 'table';
          return;
        }
        walk.supply(page, bytes);
      } catch (error) {
        const isMissing = this.recordDamage(error) === 'not-found';
        if (page.level !== null) continue;
        this.report.content = 'unreadable';
        this.report.isRootMissing = isMissing;
      }
      await this.lookUpBlocks();
    }
    await this.lookUpBlocks();
  }

  async locateNewest(): Promise<void> {
    const { classes } = this.store;
    const found = classes?.isInUse && this.newest !== null ? await unlessLost(classes.locate(this.newest)) : null;
    if (found !== null) this.report.className = found.className;
  }

  recordDamage(error: unknown): 'corrupt' | 'not-found' {
    if (!(error instanceof ArchipelagoError) || (error.code !== 'corrupt' && error.code !== 'not-found')) throw error;
    this.report.problem ??= error.message;
    return error.code;
  }

  /** The owner has removed the objects of entries that the journal replaces. */
  private readonly visitStored = (generation: Generation, index: number, block: number): void => {
    const { journal } = this;
    if (journal === null || (block < journal.droppedFrom && !journal.blocks.has(block)))
      this.visit(generation, index, block);
  };

  private visit(generation: Generation, index: number, block: number): void {
    this.report.blocks = Math.max(this.report.blocks, block + 1);
    this.pending.push({ generation, index, block });
    if (generation > (this.newest?.generation ?? -1)) this.newest = { generation, index };
  }

  private async exists(name: ObjectName): Promise<boolean> {
    const { store, logId } = this;
    // An object that only a lost pool could have is damage. `class rm` must wait for the adoption.
    return (
      (await unlessLost(store.objectExists(name))) ||
      (logId !== null && (await store.isDisplaced?.(name, logId)) === true)
    );
  }

  private async lookUpBlocks(): Promise<void> {
    const names = this.pending.splice(0);
    for (let at = 0; at < names.length && this.report.problem === null; at += PARALLEL) {
      const batch = names.slice(at, at + PARALLEL);
      const exists = await Promise.all(batch.map((name) => this.exists(name)));
      const missing = batch[exists.indexOf(false)];
      if (missing !== undefined)
        this.report.problem = `block ${missing.block}: its object of generation ${missing.generation} is missing`;
    }
  }
}
