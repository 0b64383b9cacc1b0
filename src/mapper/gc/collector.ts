/**
 * One garbage collection (GC) cycle: marks everything reachable and sweeps the rest while volumes stay in use.
 *
 * Let k be the registry index at which the cycle started. The candidates are the block objects and pages of generations
 * that were allocated before k and that no record lists as open at some index after k. A volume may use an open
 * generation for months, so the pages of an open generation that its checkpoints have superseded are candidates too. A
 * cycle reads, in this order:
 *
 * 1. The registry, then the tree of every snapshot and the log of every volume: the tree that its header points to and
 *    everything that its journal references. A log counts once a registry read made after the log was read still shows
 *    the log's epoch, because then no later owner can have copied it earlier.
 * 2. The registry again, until no snapshot whose generation had been reserved by then is still in progress. Then the
 *    trees of all snapshots, and of all volumes created since the first registry read.
 *
 * Anything unreachable at that point stays unreachable from every root. Its removal is therefore safe at any later
 * time, even if the collector was paused, another collector has run since, or a power failure undoes the removal:
 *
 * - A volume's map changes only through records. A record references block objects of the volume's naming generation,
 *   which is open or newer than k, and as a base only an object that the entry referenced before. So every later state
 *   of a map holds only such objects and those that its log held when it was read.
 * - A power failure may undo records, and so restore entries that they had dropped. That is why every reference in the
 *   journal counts. It cannot undo the header: the result of `readLog` is durable.
 * - A snapshot's map is the state of its volume's map at the snapshot point. A snapshot point from before the log was
 *   read may hold objects that the log no longer showed. The generation of such a snapshot was reserved before step 2,
 *   which waits for it. Other snapshots hold later states.
 * - A clone starts from the root of a snapshot, and so does a volume that is rolled back to a snapshot. A handover or
 *   takeover starts from the log.
 * - A volume created from a stored object starts from pages of a generation that was open until then. Either step 2
 *   finds the volume, or it is created later, and then the object index still held the blocks that those pages
 *   reference when its log was read.
 * - Anything that a stale owner creates under an id of its own counts as long as its generation is open; see
 *   `registry/generations.ts`.
 * - A header records its owner's naming generation and the first page sequence number that was unused when it was
 *   written. A page below that number that is not in the header's tree is already superseded: a tree consists only of
 *   pages of the previous tree and of new pages, which have higher numbers or another generation. A later snapshot
 *   point is such a tree too, and an earlier one has ended the use of its pages' generation for naming. A new owner
 *   cannot start from an older header either, because it copies the log after the collector has read it.
 *
 * A table maps keys to blocks, and its log is read like a volume's. Processes other than its owner write its blocks,
 * under generations that its record lists as open. The owner closes such a generation only once it rejects new
 * references to the generation's unreferenced blocks and every reference that it has accepted is in the log.
 *
 * A process that still reads a removed snapshot or volume, or a tree that its volume has superseded, gets an error for
 * the missing data. Ids are never reused, so it cannot find other data in its place. If that reader is another
 * collector, its cycle fails.
 */
import {
  ArchipelagoError,
  type Clock,
  EMPTY,
  type Generation,
  type PageRef,
  pause,
  type VolumeId,
} from '../../base/index.ts';
import type { BlockStore, CollectedKind, ObjectName, VolumeLog } from '../../blocker/index.ts';
import { logEpochOf, logOf, openGenerationsOf, pendingReservation } from '../../registry/generations.ts';
import { expectedLog, type FreedSpace, type GcCycleStart, type VolumeRecord } from '../../registry/index.ts';
import { decodeHeader } from '../core/header.ts';
import { type BlockId, IdSet } from '../core/id-set.ts';
import { visitJournalReferences } from '../core/journal-references.ts';
import type { VolumeHeader } from '../core/types.ts';
import { PageWalk } from '../core/walk.ts';
import { damageOf } from '../log-damage.ts';
import { DAMAGE_HINT } from '../table/core/page.ts';
import { TableWalk, visitKeyChanges } from '../table/core/walk.ts';
import type { ClosedLogs } from './closed-logs.ts';
import { RateLimiter } from './rate-limiter.ts';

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
/** Cost of reading one log, in operations. */
const LOG_OPERATIONS = 4;
/** Listing this many ids costs as much as removing one block object. */
const IDS_PER_OPERATION = 16;
/** Concurrent removals. */
const REMOVALS = 16;
/** Share of the memory for page ids. There are a thousand times fewer pages than block objects. */
const PAGES_PART = 0.25;

export interface GcOptions {
  readonly store: BlockStore;
  /** The boot id that volume owners on this node use. */
  readonly bootId: string;
  /** Logs that earlier cycles have read. */
  readonly closed: ClosedLogs;
  /** Returns all volumes and snapshots at a single registry index, which is no older than the call. */
  readonly records: () => Promise<readonly VolumeRecord[]>;
  /** Triggers the takeover of a volume whose last owner died before it took over the log. */
  readonly takeOver: (id: VolumeId) => Promise<void>;
  /**
   * Resolves once the registry backup in the store has caught up with `records`, so that a restore cannot refer to
   * swept blocks.
   */
  readonly mayRemove: () => Promise<void>;
  readonly clock: Clock;
  readonly maxOperationsPerSecond: number;
  /** Memory for the set of reachable ids. If the set does not fit, the cycle makes several passes. */
  readonly memoryBytes: number;
}

export interface GcProgress extends FreedSpace {
  readonly cycle: number;
  readonly phase: 'marking' | 'waiting' | 'sweeping';
  /** Starts at 1. */
  readonly pass: number;
  /** Volumes and snapshots whose maps were read in this pass, and their total. */
  readonly volumesRead: number;
  readonly volumes: number;
  readonly pagesRead: number;
  /** Block objects and pages listed in this pass. */
  readonly listed: number;
}

/** The id at which the next pass starts, by kind. Null means the lowest id. */
interface PassStart {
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

/** For each naming generation, the sequence number below which an unreachable page is superseded. */
type SupersededLimits = ReadonlyMap<Generation, number>;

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

export class GcCycle {
  private readonly begun: GcCycleStart;
  private readonly options: GcOptions;
  private readonly rateLimiter: RateLimiter;
  private stopped = false;
  private counts = {
    phase: 'marking' as GcProgress['phase'],
    pass: 0,
    volumesRead: 0,
    volumes: 0,
    pagesRead: 0,
    listed: 0,
  };
  private freedObjects = 0;
  private freedBytes = 0;
  /** Block objects and pages listed in all passes. */
  seen = 0;

  constructor(begun: GcCycleStart, options: GcOptions) {
    this.begun = begun;
    this.options = options;
    this.rateLimiter = new RateLimiter(options.clock, options.maxOperationsPerSecond);
  }

  get progress(): GcProgress {
    return { cycle: this.begun.cycle, ...this.counts, freedObjects: this.freedObjects, freedBytes: this.freedBytes };
  }

  /** Aborts the cycle at its next step; `run` rejects. */
  stop(): void {
    this.stopped = true;
  }

  /** Runs the cycle. After an error, `progress` shows how much was freed until then. */
  async run(): Promise<void> {
    const open = new Map<CollectedKind, BlockId | null>([
      ['object', null],
      ['page', null],
    ]);
    while (open.size > 0) {
      const limits = await this.runPass({ object: open.get('object') ?? null, page: open.get('page') ?? null }, [
        ...open.keys(),
      ]);
      for (const kind of [...open.keys()]) {
        if (limits[kind] === null) open.delete(kind);
        else open.set(kind, limits[kind]);
      }
    }
  }

  /** Marks, then sweeps the ids of `kinds`, starting at `from` and ending where the memory ran out. */
  private async runPass(from: PassStart, kinds: readonly CollectedKind[]): Promise<PassStart> {
    this.counts = { phase: 'marking', pass: this.counts.pass + 1, volumesRead: 0, volumes: 0, pagesRead: 0, listed: 0 };
    const first = await this.options.records();
    // If a record has dropped an open generation since the first read, it did so after k. A generation that is not in
    // this set was closed before this read.
    const open = new Set(first.flatMap(openGenerationsOf));
    const reached = new ReachableSet(this.options.memoryBytes, from);
    this.counts.volumes = first.length;
    for (const record of first) {
      if (record.kind !== 'snapshot') continue;
      await this.markTree(reached, record.root, record);
      this.counts.volumesRead++;
    }
    const volumes = first.filter(({ kind }) => kind !== 'snapshot');
    const { settled, superseded } = await this.markVolumes(reached, volumes);
    const last = await this.waitForSnapshots(settled);
    const known = new Set(volumes.map(logOf));
    for (const record of last) if (!known.has(logOf(record))) await this.markTree(reached, record.root, record);
    await this.options.mayRemove();
    this.counts.phase = 'sweeping';
    for (const kind of kinds) await this.sweep(kind, reached[kind], open, superseded);
    await this.sweepLogs(last);
    this.options.closed.keep(last);
    return { object: reached.object.limit, page: reached.page.limit };
  }

  /** Marks everything reachable from the volumes' logs. `settled` is the registry after all of them were read. */
  private async markVolumes(
    reached: ReachableSet,
    volumes: readonly VolumeRecord[],
  ): Promise<{ settled: readonly VolumeRecord[]; superseded: SupersededLimits }> {
    const deadlineMs = this.deadlineMs();
    const { clock, store } = this.options;
    let spaceCheckMs: number | null = null;
    const logs = new Map<VolumeId, LogSummary>();
    const epochOf = (record: VolumeRecord) => logs.get(logOf(record))?.epoch;
    let unread: readonly VolumeRecord[] = volumes;
    for (;;) {
      for (const record of unread) {
        logs.set(logOf(record), await this.markVolume(reached, record));
        if (unread === volumes) this.counts.volumesRead++;
      }
      const records = await this.options.records();
      // Repeat for each remaining volume that has a new owner, or whose owner has yet to copy the log: that owner may
      // copy a state from before our read.
      unread = records.filter((record) => logs.has(logOf(record)) && epochOf(record) !== logEpochOf(record));
      if (unread.length === 0) return { settled: records, superseded: supersededBy(logs.values()) };
      this.counts.phase = 'waiting';
      this.expectBefore(deadlineMs, `volume '${unread[0]?.name}' was not opened by its owner`);
      spaceCheckMs ??= clock.nowMs() + SPACE_CHECK_MS;
      if (clock.nowMs() >= spaceCheckMs) {
        spaceCheckMs = null;
        for (const record of unread) await store.expectTakeoverSpace?.(logOf(record));
      }
      for (const record of unread)
        if (record.owner === null && (epochOf(record) ?? 0) < logEpochOf(record))
          await this.options.takeOver(record.id);
      await this.pause(WAIT_STEP_MS);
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
      const visitKeys = record.kind === 'table' ? (bytes: Uint8Array) => visitKeyChanges(bytes, visit) : undefined;
      if (log) visitJournalReferences(log.segments, id, header?.segment ?? 0, visit, visitKeys);
      return { epoch: log?.epoch ?? 0, header };
    } catch (error) {
      throw unreadable(record, error);
    }
  }

  private async readLog(record: VolumeRecord): Promise<VolumeLog | null | 'unstable'> {
    const { closed, store, bootId } = this.options;
    const known = closed.recall(record);
    if (known !== undefined) return known;
    for (let reads = 1; ; reads++) {
      await this.take(LOG_OPERATIONS);
      const log = await store.readLog(logOf(record)).catch((error: unknown) => {
        if (error instanceof ArchipelagoError && error.code === 'unavailable') return 'unstable' as const;
        throw error;
      });
      if (log === 'unstable') return log;
      // A record that does not parse may reference blocks that its owner still serves from memory.
      const rules = {
        volume: logOf(record),
        bootId,
        isSelfContained: record.kind === 'table',
        isExact: store.kind === 'rados',
      };
      const damage = damageOf(log, { ...rules, expected: expectedLog(record) });
      if (damage === null) {
        closed.remember(record, log);
        return log;
      }
      // Removing or rolling back a volume removes its log. The cycle then has nothing to keep for it.
      if (!(await this.options.records()).some((each) => logOf(each) === logOf(record))) return null;
      if (reads === DAMAGED_READS) throw unreadable(record, damage);
      await this.pause(WAIT_STEP_MS);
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
    for (let page = walk.next(); page !== null; page = walk.next()) {
      await this.take(1);
      try {
        walk.supply(page, await this.options.store.readPage(page.generation, page.sequence));
      } catch (error) {
        if (error instanceof ArchipelagoError && error.code === 'not-found')
          await this.expectNotOvertaken(record, header);
        throw unreadable(record, error);
      }
      this.counts.pagesRead++;
    }
  }

  /**
   * Handles a missing page. If its volume or snapshot was removed, or the volume has a new header, another collector
   * has swept the page. This cycle cannot continue, because pages that it has not read are already marked as reachable.
   */
  private async expectNotOvertaken({ id, name }: VolumeRecord, header: Uint8Array | null): Promise<void> {
    const record = (await this.options.records()).find((each) => each.id === id);
    const log =
      record !== undefined && record.kind !== 'snapshot' ? await this.options.store.readLog(logOf(record)) : null;
    if (record !== undefined && Buffer.compare(log?.header ?? EMPTY, header ?? EMPTY) === 0) return;
    throw new ArchipelagoError('unavailable', `cycle ${this.begun.cycle} was overtaken by another one in '${name}'`, {
      hint: 'the next cycle retries',
    });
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
      this.counts.phase = 'waiting';
      const present = new Map(latest.map((record) => [record.id, record]));
      for (const [id, generation] of [...pending]) {
        const record = present.get(id);
        if (record === undefined || pendingReservation(record) !== generation) pending.delete(id);
        else this.expectBefore(deadlineMs, `a snapshot of volume '${record.name}' did not finish`);
      }
      if (pending.size === 0) break;
      await this.pause(WAIT_STEP_MS);
      latest = await this.options.records();
    }
    return latest;
  }

  private async sweep(
    kind: CollectedKind,
    reached: IdSet,
    open: ReadonlySet<Generation>,
    superseded: SupersededLimits,
  ): Promise<void> {
    const { store } = this.options;
    /** Returns the index below which the ids of a generation are candidates. */
    const limitOf = (generation: Generation): number => {
      if (generation >= this.begun.nextGeneration) return 0;
      if (!open.has(generation)) return Number.POSITIVE_INFINITY;
      return kind === 'page' ? (superseded.get(generation) ?? 0) : 0;
    };
    for await (const batch of store.list(kind, (generation) => limitOf(generation) > 0)) {
      await this.take(batch.length / IDS_PER_OPERATION);
      this.counts.listed += batch.length;
      this.seen += batch.length;
      const isDead = ({ generation, index }: ObjectName) =>
        index < limitOf(generation) && reached.covers(generation, index) && !reached.has(generation, index);
      const dead = batch.filter(isDead);
      for (let at = 0; at < dead.length; at += REMOVALS) await this.remove(kind, dead.slice(at, at + REMOVALS));
    }
  }

  private async remove(kind: CollectedKind, visitKeys: readonly ObjectName[]): Promise<void> {
    await this.take(visitKeys.length);
    const { count, bytes } = await this.options.store.remove(kind, visitKeys);
    this.freedObjects += count;
    this.freedBytes += bytes;
  }

  /** Removes the logs of deleted volumes. Volume ids are never reused, so a deleted volume cannot return. */
  private async sweepLogs(records: readonly VolumeRecord[]): Promise<void> {
    const { store } = this.options;
    const present = new Set(records.map(logOf));
    for await (const batch of store.listLogs()) {
      for (const id of batch) {
        if (id >= this.begun.nextVolumeId || present.has(id)) continue;
        await this.take(LOG_OPERATIONS);
        await store.removeLog(id);
        this.freedObjects++;
      }
    }
  }

  private async take(operations: number): Promise<void> {
    await this.rateLimiter.take(operations);
    this.expectRunning();
  }

  private async pause(delayMs: number): Promise<void> {
    await pause(this.options.clock, delayMs);
    this.expectRunning();
  }

  private expectRunning(): void {
    if (!this.stopped) return;
    throw new ArchipelagoError('unavailable', `cycle ${this.begun.cycle} was stopped`, {
      hint: 'another node takes over garbage collection',
    });
  }

  private deadlineMs(): number {
    return this.options.clock.nowMs() + WAIT_TIMEOUT_MS;
  }

  private expectBefore(deadlineMs: number, what: string): void {
    if (this.options.clock.nowMs() < deadlineMs) return;
    throw new ArchipelagoError('timeout', `nothing was collected: ${what}`, {
      hint: 'see `archipelago cluster status`; the next cycle retries',
    });
  }
}

function supersededBy(logs: Iterable<LogSummary>): SupersededLimits {
  const superseded = new Map<Generation, number>();
  for (const { header } of logs) if (header !== null) superseded.set(header.namingGeneration, header.nextPageSequence);
  return superseded;
}

/** The references of an unreadable map are unknown, and their targets may be needed once the map is restored. */
function unreadable({ kind, name }: VolumeRecord, error: unknown): ArchipelagoError {
  if (error instanceof ArchipelagoError && error.code !== 'corrupt' && error.code !== 'not-found') return error;
  const { message } = ArchipelagoError.from(error, 'reading a map');
  const what = kind === 'table' ? 'the object index' : `the map of ${kind} '${name}'`;
  const hint =
    kind === 'table' ? DAMAGE_HINT : `restore the damaged page, header or journal in the store, or remove '${name}'`;
  return new ArchipelagoError('corrupt', `nothing can be collected: ${what} cannot be read: ${message}`, {
    cause: error,
    hint,
  });
}
