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
 *   which is open or newer than k, and as bases only objects that the entry referenced before. So every later state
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
 * A scoped cycle is the same cycle over fewer records and fewer candidates. Its candidates are what a removed map names
 * in the generations that its own volume wrote, and its records are that volume's scope (`registry/gc/scopes.ts`).
 * A map gains an object of another volume only by starting from a root, and the new record then joins the scopes of the
 * root's record in the same command. So no record outside the scope names a candidate, now or later, and a full scan
 * that made the same reads would delete it too.
 *
 * A process that still reads a removed snapshot or volume, or a tree that its volume has superseded, gets an error for
 * the missing data. Ids are never reused, so it cannot find other data in its place. If that reader is another
 * collector, its cycle fails.
 */
import type { CollectedKind } from '../../blocker/index.ts';
import type { GcCycleStart, Removal } from '../../registry/index.ts';
import type { BlockId } from '../core/id-set.ts';
import { CycleContext, type GcOptions, type GcProgress } from './cycle-context.ts';
import { Marking, type PassStart } from './marking.ts';
import type { Marks } from './marks.ts';
import { RemovalSweep } from './removal-sweep.ts';
import { StoreSweep } from './store-sweep.ts';

export type { GcOptions, GcProgress };

export class GcCycle {
  private readonly context: CycleContext;
  private readonly marking: Marking;
  private readonly storeSweep: StoreSweep;

  constructor(begun: GcCycleStart, options: GcOptions) {
    this.context = new CycleContext(begun, options);
    this.marking = new Marking(this.context);
    this.storeSweep = new StoreSweep(this.context);
  }

  get progress(): GcProgress {
    return this.context.progress;
  }

  /** Block objects and pages examined in all passes. */
  get seen(): number {
    return this.context.seen;
  }

  /** Aborts the cycle at its next step; `run` rejects. */
  stop(): void {
    this.context.stop();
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
    const marks = await this.mark(from);
    for (const kind of kinds) await this.storeSweep.sweep(kind, marks);
    await this.storeSweep.sweepLogs(marks);
    this.context.options.closed.keep(marks.last);
    return { object: marks.object.limit, page: marks.page.limit };
  }

  /**
   * Runs a scoped cycle, for which `records` must return the members of the removals' scopes. Resolves to false if it
   * has left something to the full scan. `isScanMarking` returns true while a full scan reads maps. That scan may have
   * started before the removals and would fail on a missing page, so the pages are then left to a later one.
   */
  async runScoped(removals: readonly Removal[], isScanMarking: () => boolean): Promise<boolean> {
    const sweep = new RemovalSweep(this.context, await this.mark({ object: null, page: null }));
    // The sweep visits each id once, and a clone's removal cannot delete what the clone has inherited.
    const ancestorsFirst = removals.toSorted((a, b) => a.scope.firstGeneration - b.scope.firstGeneration);
    for (const removal of ancestorsFirst) await sweep.sweepObjects(removal);
    if (isScanMarking()) return false;
    await sweep.sweepMaps(removals);
    return sweep.isComplete;
  }

  /** Resolves when the sweep may start. */
  private async mark(from: PassStart): Promise<Marks> {
    const { context } = this;
    context.beginPass();
    const marks = await this.marking.run(from);
    await context.options.mayRemove();
    context.counts.phase = 'sweeping';
    return marks;
  }
}
