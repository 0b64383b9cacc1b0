/** The marking phase of a GC cycle. `collector.ts` explains why it reads the registry and the logs in this order. */
import { ArchipelagoError, EMPTY, type Generation, type PageRef, type VolumeId } from '../../base/index.ts';
import type { VolumeLog } from '../../blocker/index.ts';
import { logEpochOf, logOf, openGenerationsOf, pendingReservation } from '../../registry/generations.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { decodeHeader } from '../core/header.ts';
import { type BlockId, IdSet } from '../core/id-set.ts';
import { visitJournalReferences } from '../core/journal-references.ts';
import type { VolumeHeader } from '../core/types.ts';
import { PageWalk } from '../core/walk.ts';
import { readCreatedLog, validateLog } from '../log-evidence.ts';
import { DAMAGE_HINT } from '../table/core/page.ts';
import { recordVisitor, TableWalk } from '../table/core/walk.ts';
import { type CycleContext, LOG_OPERATIONS } from './cycle-context.ts';
import type { Marks, SupersededLimits } from './marks.ts';

/** How long the cycle waits for a new owner to take over its log, or for a snapshot in progress. */
const WAIT_TIMEOUT_MS = 10 * 60_000;
const WAIT_STEP_MS = 100;
/**
 * While it waits for an owner, the cycle checks at this interval whether the store is too full for the takeover, and
 * fails if it is.
 */
const SPACE_CHECK_MS = 5000;
/**
 * A log that is read while its owner appends can appear damaged. It counts as damaged after this many consecutive bad
 * reads.
 */
const DAMAGED_READS = 3;
/** Concurrent page reads. */
const PAGE_READS = 16;
/** Share of the memory for page ids. There are a thousand times fewer pages than block objects. */
const PAGES_PART = 0.25;

/** The id at which the next pass starts, by kind. Null means the lowest id. */
export interface PassStart {
  readonly object: BlockId | null;
  readonly page: BlockId | null;
}

/**
 * The result of reading a volume's log. Logs are keyed by log id: a volume that is rolled back to a snapshot gets a new
 * one, as if it were another volume.
 */
interface LogSummary {
  /** 0 if there is no log; -1 if the read failed and must be repeated. */
  readonly epoch: number;
  /** Null before the first checkpoint. */
  readonly header: VolumeHeader | null;
}

/** A traversal of the pages of a map or a table. */
interface TreeWalk {
  add(root: PageRef | null): void;
  next(): PageRef | null;
  supply(page: PageRef, bytes: Uint8Array): void;
}

/** The block objects and pages that one pass has marked as reachable. */
class ReachableSet {
  readonly object: IdSet;
  readonly page: IdSet;
  readonly maps: PageWalk;
  readonly tables: TableWalk;

  constructor(memoryBytes: number, from: PassStart) {
    this.object = new IdSet(memoryBytes * (1 - PAGES_PART), from.object);
    this.page = new IdSet(memoryBytes * PAGES_PART, from.page);
    const object = (generation: Generation, index: number) => void this.object.add(generation, index);
    this.maps = new PageWalk({ page: () => undefined, object }, this.page);
    this.tables = new TableWalk(({ generation, sequence }) => this.page.add(generation, sequence), object);
  }
}

export class Marking {
  private readonly context: CycleContext;
  /** The registry from before the logs that are being read. */
  private records: readonly VolumeRecord[] = [];

  constructor(context: CycleContext) {
    this.context = context;
  }

  /** Marks the reachable ids, starting at `from` and ending where the memory runs out. */
  async run(from: PassStart): Promise<Marks> {
    const { begun, options, counts } = this.context;
    const first = await options.records();
    this.records = first;
    // If a record has dropped an open generation since the first read, it did so after k. A generation that is not in
    // this set was closed before this read.
    const open = new Set(first.flatMap(openGenerationsOf));
    const reached = new ReachableSet(options.memoryBytes, from);
    counts.volumes = first.length;
    for (const record of first) {
      if (record.kind !== 'snapshot') continue;
      await this.markTree(reached, record.root, record);
      counts.volumesRead++;
    }
    const volumes = first.filter(({ kind }) => kind !== 'snapshot');
    const { settled, superseded } = await this.markVolumes(reached, volumes);
    const last = await this.waitForSnapshots(settled);
    const known = new Set(volumes.map(logOf));
    for (const record of last) if (!known.has(logOf(record))) await this.markTree(reached, record.root, record);
    return {
      object: reached.object,
      page: reached.page,
      nextGeneration: begun.nextGeneration,
      open,
      superseded,
      first,
      last,
    };
  }

  /** Marks everything reachable from the volumes' logs. `settled` is the registry after all of them were read. */
  private async markVolumes(
    reached: ReachableSet,
    volumes: readonly VolumeRecord[],
  ): Promise<{ settled: readonly VolumeRecord[]; superseded: SupersededLimits }> {
    const deadlineMs = this.deadlineMs();
    const { clock, store } = this.context.options;
    let spaceCheckMs: number | null = null;
    const logs = new Map<VolumeId, LogSummary>();
    const epochOf = (record: VolumeRecord) => logs.get(logOf(record))?.epoch;
    let unread: readonly VolumeRecord[] = volumes;
    for (;;) {
      for (const record of unread) {
        logs.set(logOf(record), await this.markVolume(reached, record));
        if (unread === volumes) this.context.counts.volumesRead++;
      }
      const records = await this.context.options.records();
      this.records = records;
      // Repeat for each remaining volume that has a new owner, or whose owner has yet to copy the log: that owner may
      // copy a state from before our read.
      unread = records.filter((record) => logs.has(logOf(record)) && !isSettled(record, epochOf(record)));
      if (unread.length === 0) return { settled: records, superseded: supersededBy(logs.values()) };
      this.context.counts.phase = 'waiting';
      this.expectBefore(deadlineMs, `volume '${unread[0]?.name}' was not opened by its owner`);
      spaceCheckMs ??= clock.nowMs() + SPACE_CHECK_MS;
      if (clock.nowMs() >= spaceCheckMs) {
        spaceCheckMs = null;
        for (const record of unread) await store.expectTakeoverSpace?.(logOf(record));
      }
      for (const record of unread)
        if (record.owner === null && (epochOf(record) ?? 0) < logEpochOf(record))
          await this.context.options.takeOver(record.id);
      await this.context.pause(WAIT_STEP_MS);
    }
  }

  private async markVolume(reached: ReachableSet, record: VolumeRecord): Promise<LogSummary> {
    const id = logOf(record);
    const log = await this.readLog(record);
    if (log === 'unstable') return { epoch: -1, header: null };
    // `readLog` has validated the header. A clone without a header still starts at its snapshot's root.
    const header = log?.header ? decodeHeader(log.header, id).header : null;
    await this.markTree(reached, header === null ? record.root : header.root, record, log?.header);
    try {
      const visit = (generation: Generation, index: number) => void reached.object.add(generation, index);
      const visitKeys = record.kind === 'table' ? recordVisitor(this.context.options.store, id, visit) : undefined;
      if (log) visitJournalReferences(log.segments, id, header?.segment ?? 0, visit, visitKeys);
      return { epoch: log?.epoch ?? 0, header };
    } catch (error) {
      throw unreadable(record, error);
    }
  }

  private async readLog(record: VolumeRecord): Promise<VolumeLog | null | 'unstable'> {
    const { closed, store } = this.context.options;
    const known = closed.recall(record);
    if (known !== undefined) return known;
    const read = () => store.readLog(logOf(record));
    const wait = () => this.context.pause(WAIT_STEP_MS);
    for (let reads = 1; ; reads++) {
      await this.context.take(LOG_OPERATIONS);
      const log = await readCreatedLog(store, record, read, wait).catch((error: unknown) => {
        if (error instanceof ArchipelagoError && error.code === 'unavailable') return 'unstable' as const;
        throw error;
      });
      if (log === 'unstable') return log;
      // A record that does not parse may reference blocks that its owner still serves from memory.
      const damage = await validateLog(this.context.options, record, log, this.records);
      // Without a log the volume is not settled, so the cycle waits for an owner to accept or refuse it.
      if (damage === 'undecided') return null;
      if (damage === null) {
        closed.remember(record, log);
        return log;
      }
      // Removing or rolling back a volume removes its log. The cycle then has nothing to keep for it.
      if (!(await this.context.options.records()).some((each) => logOf(each) === logOf(record))) return null;
      if (reads === DAMAGED_READS) throw unreadable(record, damage);
      await wait();
    }
  }

  /** `header` is the header that `root` came from, or null if it came from the record. */
  private async markTree(
    reached: ReachableSet,
    root: PageRef | null,
    record: VolumeRecord,
    header: Uint8Array | null = null,
  ): Promise<void> {
    const walk: TreeWalk = record.kind === 'table' ? reached.tables : reached.maps;
    walk.add(root);
    const { store } = this.context.options;
    for (let pages = nextPages(walk); pages.length > 0; pages = nextPages(walk)) {
      await this.context.take(pages.length);
      try {
        const contents = await Promise.all(pages.map((page) => store.readPage(page.generation, page.sequence)));
        for (const [place, page] of pages.entries()) walk.supply(page, contents[place]!);
      } catch (error) {
        if (error instanceof ArchipelagoError && error.code === 'not-found')
          await this.expectNotOvertaken(record, header);
        throw unreadable(record, error);
      }
      this.context.counts.pagesRead += pages.length;
    }
  }

  /**
   * Handles a missing page. If its volume or snapshot was removed, or the volume has a new header, another collector
   * has swept the page. This cycle cannot continue, because pages that it has not read are already marked as reachable.
   */
  private async expectNotOvertaken({ id, name }: VolumeRecord, header: Uint8Array | null): Promise<void> {
    const record = (await this.context.options.records()).find((each) => each.id === id);
    const log =
      record !== undefined && record.kind !== 'snapshot'
        ? await this.context.options.store.readLog(logOf(record))
        : null;
    if (record !== undefined && Buffer.compare(log?.header ?? EMPTY, header ?? EMPTY) === 0) return;
    throw new ArchipelagoError(
      'unavailable',
      `cycle ${this.context.begun.cycle} was overtaken by another one in '${name}'`,
      {
        hint: 'the next cycle retries',
      },
    );
  }

  /** Waits for the snapshots that are in progress in `records`. Resolves to the registry records after that. */
  private async waitForSnapshots(records: readonly VolumeRecord[]): Promise<readonly VolumeRecord[]> {
    const deadlineMs = this.deadlineMs();
    const pending = new Map<VolumeId, Generation>();
    for (const record of records) {
      const generation = pendingReservation(record);
      if (generation !== null) pending.set(record.id, generation);
    }
    let latest = records;
    while (pending.size > 0) {
      this.context.counts.phase = 'waiting';
      const present = new Map(latest.map((record) => [record.id, record]));
      for (const [id, generation] of [...pending]) {
        const record = present.get(id);
        if (record === undefined || pendingReservation(record) !== generation) pending.delete(id);
        else this.expectBefore(deadlineMs, `a snapshot of volume '${record.name}' did not finish`);
      }
      if (pending.size === 0) break;
      await this.context.pause(WAIT_STEP_MS);
      latest = await this.context.options.records();
    }
    return latest;
  }

  private deadlineMs(): number {
    return this.context.options.clock.nowMs() + WAIT_TIMEOUT_MS;
  }

  private expectBefore(deadlineMs: number, what: string): void {
    if (this.context.options.clock.nowMs() < deadlineMs) return;
    throw new ArchipelagoError('timeout', `nothing was collected: ${what}`, {
      hint: 'see `archipelago cluster status`; the next cycle retries',
    });
  }
}

/** Returns true if no later owner can start from an earlier state than the log of `epoch` that the cycle has read. */
function isSettled(record: VolumeRecord, epoch: number | undefined): boolean {
  // Only its importer could take an import over, and that node may be dead. Without a log there is no earlier state.
  return epoch === logEpochOf(record) || (epoch === 0 && record.importer !== null);
}

function nextPages(walk: TreeWalk): PageRef[] {
  const pages: PageRef[] = [];
  while (pages.length < PAGE_READS) {
    const page = walk.next();
    if (page === null) break;
    pages.push(page);
  }
  return pages;
}

function supersededBy(logs: Iterable<LogSummary>): SupersededLimits {
  const superseded = new Map<Generation, number>();
  for (const { header } of logs) if (header !== null) superseded.set(header.namingGeneration, header.nextPageSequence);
  return superseded;
}

/** The references of an unreadable map are unknown, and their targets may be needed once the map is restored. */
function unreadable({ id, kind, name, trashed }: VolumeRecord, error: unknown): ArchipelagoError {
  if (error instanceof ArchipelagoError && error.code !== 'corrupt' && error.code !== 'not-found') return error;
  const { message } = ArchipelagoError.from(error, 'reading a map');
  const what = kind === 'table' ? 'the object index' : `the map of ${kind} '${name}'`;
  const removal = trashed ? `run \`archipelago trash rm id:${id}\`` : `remove '${name}' with --permanent`;
  const hint =
    kind === 'table' ? DAMAGE_HINT : `restore the damaged page, header or journal in the store, or ${removal}`;
  return new ArchipelagoError('corrupt', `nothing can be collected: ${what} cannot be read: ${message}`, {
    cause: error,
    hint,
  });
}
