/**
 * Merges the sources of partial blocks in the background where that lets GC free them: copies their units into the
 * block's own object, then records the entry without them. The policy selects the sources (ADR 19).
 *
 * A block is examined once it has gained no unit between two scans. The whole map is examined when the volume is
 * opened, and when a map that used a base has ended. An idle volume is therefore not scanned again, however many
 * partial blocks it keeps.
 *
 * The copy proceeds in steps, each with exclusive access to the block. Guest I/O continues between steps: a unit that
 * the guest writes is no longer copied, or overwrites the copy. The copies of several blocks are synced together and
 * only then recorded, so the new entry never survives a power failure without its data.
 */
import { AssertionFailure, settleAll, type VolumeId } from '../../base/index.ts';
import type { ObjectName, WritableBlockObject } from '../../blocker/index.ts';
import {
  END,
  type Extent,
  entryChange,
  extentsOf,
  MISSING,
  type OpenMap,
  PARTIAL,
  type PagedTree,
  sameObject,
  UNITS,
  withUnits,
} from '../../mapper/index.ts';
import type { Block } from './block.ts';
import { readExtents } from './composed-reads.ts';
import type { ContentRoots } from './content-roots.ts';
import type { CopyRules } from './copy-rules.ts';
import { checkDeadData, SAMPLED_UNITS } from './dead-data.ts';
import { copiedUnits, type MergeCandidate, rankByYield, toCandidate, withoutMostlyDead } from './merge-candidates.ts';
import { createObject, writeSparse } from './own-object.ts';

/** Units copied in one step, during which guest I/O to the block waits: 256 KiB of the default 4 MiB. */
const STEP_UNITS = UNITS / 16;
/** Blocks that share one sync. */
const BATCH = 16;
/** Blocks that the policy examines together. */
const MAX_CANDIDATES = 1024;
/** Blocks that are remembered for the next scan. Beyond this, that scan examines the whole map. */
const MAX_PENDING = 1 << 16;
/** The longest wait after failed scans, in pauses. */
const MAX_PAUSES = 32;
/** The cost of reading one map page, for the rate limiter. */
export const PAGE_BYTES = 16 << 10;

/** The rate limiter for the merges of all volumes of a process. */
export interface MergeRateLimiter {
  /** Resolves when the caller may copy this many bytes. */
  take(bytes: number): Promise<void>;
  /** Resolves when the next scan is due. */
  pause(): Promise<void>;
}

/** Decides which blocks of one volume are merged. No decision can endanger data. */
export interface MergePolicy {
  readonly rateLimiter: MergeRateLimiter;
  /** Returns the candidates that are worth merging, each with some or all of its sources. */
  select(candidates: readonly MergeCandidate[]): Promise<readonly MergeCandidate[]>;
  /** Called when the map with this log has ended. Returns true if `select` has rejected a block because of it. */
  forgetUser(log: VolumeId): boolean;
  /** Called after a guest's change. Returns true if `select` has rejected blocks until then. */
  endPostponement?(): boolean;
  /** Returns true if the store can spare these bytes until GC has freed the bases. */
  hasSpaceFor(bytes: number): Promise<boolean>;
  /**
   * Returns what one scan may still copy when `hasSpaceFor` is false, and whether holes may count, as in a pool quota.
   * Without it, merges wait for free space.
   */
  scarceSpace?(): Promise<{ readonly budgetBytes: number; readonly countsHoles: boolean }>;
  /** Lets GC free the bases of the merged blocks: at once if `isUrgent`, and otherwise in its next cycle. */
  releaseBases(isUrgent: boolean): Promise<void>;
}

/** The progress of one block's merge, which the entry does not show yet. */
export interface BlockMerge {
  readonly sources: readonly ObjectName[];
  /** The units that those sources hold below this one are copied. */
  nextUnit: number;
}

/** The part of the volume that a merge uses. */
export interface MergedVolume {
  readonly map: OpenMap;
  readonly pages: PagedTree;
  readonly blockSizeBytes: number;
  readonly rules: CopyRules;
  readonly contentRoots: ContentRoots | null;
  readonly admits: boolean;
  readonly revoked: boolean;
  /** Returns the block, adding it to the volume's cache. Its page must be loaded. */
  blockOf(index: number): Block;
  /**
   * Runs `work` as a volume operation with exclusive access to the block. Returns false without running it if that is
   * not possible immediately.
   */
  withBlock(block: Block, work: () => Promise<void>): Promise<boolean>;
  /** Must precede a change of the block's objects. The caller must have exclusive access to the block. */
  markHot(block: Block): Promise<void>;
}

type Copy = { readonly block: Block; readonly merge: BlockMerge };

export class Merger {
  private readonly volume: MergedVolume;
  private readonly policy: MergePolicy;
  mergedBlocks = 0;
  /** The value of `mergedBlocks` when the bases were last released. */
  private releasedBlocks = 0;
  /** The blocks whose entry has changed since the last scan began. */
  private changed = new Set<number>();
  /** The blocks that the next scan examines, unless they change before it. */
  private due = new Set<number>();
  private isWholeMapDue = false;
  /** The current scan has met an error. */
  private hasFailed = false;
  /** What the current scan may still copy, once it has found space to be low. */
  private budgetBytes: number | null = null;
  /** The pauses before the next scan. */
  private pauses = 1;
  private running = false;
  /** The blocks between their copy and their record. All mergers of a volume share the set. */
  private readonly merging: Set<number>;

  constructor(volume: MergedVolume, policy: MergePolicy, merging = new Set<number>()) {
    this.volume = volume;
    this.policy = policy;
    this.merging = merging;
  }

  /** Makes one attempt at these blocks under another policy, beside the scans. Returns the number of merged blocks. */
  async mergeNow(indexes: readonly number[], policy: MergePolicy): Promise<number> {
    const merger = new Merger(this.volume, policy, this.merging);
    await merger.mergeAll(new Set(indexes), new Set());
    return merger.mergedBlocks;
  }

  /** Called after each change of a block's entry, except that of a merge. */
  blockChanged({ index, partial }: Block): void {
    if (this.policy.endPostponement?.()) this.examineWholeMap();
    if (partial === null) return;
    if (this.changed.size < MAX_PENDING) this.changed.add(index);
    else this.isWholeMapDue = true;
    this.start();
  }

  /** Called when a removal or a revert has ended the map with this log. */
  mapEnded(log: VolumeId): void {
    if (this.policy.forgetUser(log)) this.examineWholeMap();
  }

  examineWholeMap(): void {
    this.isWholeMapDue = true;
    // An operator who removes a snapshot to free space must not wait for the backoff.
    this.pauses = 1;
    this.start();
  }

  private start(): void {
    if (this.running) return;
    this.running = true;
    void this.run();
  }

  private get hasWork(): boolean {
    return this.isWholeMapDue || this.due.size + this.changed.size > 0 || this.releasedBlocks < this.mergedBlocks;
  }

  private async run(): Promise<void> {
    while (this.hasWork && !this.volume.revoked) {
      for (let pause = 0; pause < this.pauses && !this.volume.revoked; pause++) await this.policy.rateLimiter.pause();
      const { mergedBlocks } = this;
      this.hasFailed = false;
      this.budgetBytes = null;
      if (this.volume.admits) await this.scan();
      const lacksSpace = this.budgetBytes !== null && this.mergedBlocks === mergedBlocks;
      this.pauses = this.hasFailed || lacksSpace ? Math.min(2 * this.pauses, MAX_PAUSES) : 1;
    }
    this.running = false;
  }

  /** Handles an unreadable page or block, a full store or a failed sync. Guest I/O gets such an error by itself. */
  private fail(error: unknown): null {
    if (error instanceof AssertionFailure) throw error;
    this.hasFailed = true;
    return null;
  }

  private async scan(): Promise<void> {
    const { isWholeMapDue, changed } = this;
    const due = [...this.due].sort((a, b) => a - b);
    this.isWholeMapDue = false;
    this.due = new Set(changed);
    this.changed = new Set();
    let isFinished = false;
    try {
      isFinished = await this.mergeAll(isWholeMapDue ? this.allPartial() : due, changed);
    } catch (error) {
      this.fail(error);
    }
    if (!isFinished && isWholeMapDue) this.isWholeMapDue = true;
    else if (!isFinished) for (const index of due) this.retry(index);
    await this.releaseBases(isWholeMapDue).catch((error: unknown) => this.fail(error));
  }

  private retry(index: number): void {
    if (this.due.size < MAX_PENDING) this.due.add(index);
    else this.isWholeMapDue = true;
  }

  /** A few blocks that a guest has just written are not worth a GC cycle of their own. */
  private async releaseBases(isWholeMap: boolean): Promise<void> {
    const { mergedBlocks, releasedBlocks } = this;
    if (mergedBlocks === releasedBlocks || !this.volume.admits) return;
    await this.policy.releaseBases(isWholeMap || this.budgetBytes !== null || mergedBlocks - releasedBlocks >= BATCH);
    this.releasedBlocks = mergedBlocks;
  }

  private async *allPartial(): AsyncIterable<number> {
    const { volume } = this;
    for (let index = 0; !volume.revoked; ) {
      const next = volume.pages.nextPartial(index);
      if (next === END) return;
      if (next === MISSING) {
        await this.policy.rateLimiter.take(PAGE_BYTES);
        index = await volume.pages.loadNextPartial(index);
      } else {
        yield next;
        index = next + 1;
      }
    }
  }

  /** Merges the blocks that the policy selects, except the `busy` ones. Returns false if it had to stop early. */
  private async mergeAll(indexes: Iterable<number> | AsyncIterable<number>, busy: Set<number>): Promise<boolean> {
    const { map, pages } = this.volume;
    const candidates: MergeCandidate[] = [];
    for await (const index of indexes) {
      if (busy.has(index)) continue;
      while (pages.generationOf(index) === MISSING) await pages.load(index);
      const entry = pages.entryOf(index);
      if (entry === null || entry.sources.length === 1) continue;
      candidates.push(toCandidate(index, entry, map.isLive(entry.sources[0].generation)));
      if (candidates.length === MAX_CANDIDATES && !(await this.mergeSelected(candidates.splice(0)))) return false;
    }
    return candidates.length === 0 || this.mergeSelected(candidates);
  }

  private async mergeSelected(candidates: readonly MergeCandidate[]): Promise<boolean> {
    const { volume, policy } = this;
    const { naming } = volume.map;
    // A new snapshot shares every base, so it voids the selection.
    const mayContinue = () => volume.admits && volume.map.naming === naming;
    if (!mayContinue()) return false;
    const selected = await this.select(candidates);
    for (let at = 0; at < selected.length; at += BATCH) {
      const batch = selected.slice(at, at + BATCH);
      if (!(await policy.hasSpaceFor(batch.length * volume.blockSizeBytes)))
        return this.mergeWithinBudget(selected.slice(at), mayContinue);
      if (!(await this.mergeBatch(batch, mayContinue))) return false;
    }
    return true;
  }

  /** Space is low, so only those merges run after which GC frees more than they take. The others stay due. */
  private async mergeWithinBudget(selected: readonly MergeCandidate[], mayContinue: () => boolean): Promise<boolean> {
    const { volume, policy } = this;
    this.budgetBytes ??= Number.POSITIVE_INFINITY;
    if (policy.scarceSpace === undefined) return false;
    for (const { index } of selected) this.retry(index);
    const ranked = rankByYield(await policy.select(selected.map(withoutMostlyDead)));
    for (let at = 0; at < ranked.length; at += BATCH) {
      // Guests and other merges take space meanwhile.
      const { budgetBytes, countsHoles } = await policy.scarceSpace();
      this.budgetBytes = Math.min(this.budgetBytes, budgetBytes);
      const batch: MergeCandidate[] = [];
      for (const candidate of ranked.slice(at, at + BATCH)) {
        this.budgetBytes -= (countsHoles ? UNITS : copiedUnits(candidate)) * volume.rules.unitBytes;
        if (this.budgetBytes >= 0) batch.push(candidate);
      }
      if (!(await this.mergeBatch(batch, mayContinue)) || this.budgetBytes < 0) return false;
    }
    return true;
  }

  /** Skips the blocks that another merger has begun. */
  private async mergeBatch(batch: readonly MergeCandidate[], mayContinue: () => boolean): Promise<boolean> {
    const { merging } = this;
    const { own = [], taken = [] } = Object.groupBy(batch, ({ index }) => (merging.has(index) ? 'taken' : 'own'));
    for (const { index } of taken) this.retry(index);
    for (const { index } of own) merging.add(index);
    try {
      if (!(await this.copyAndRecord(own, mayContinue))) return false;
    } finally {
      for (const { index } of own) merging.delete(index);
    }
    // A large volume takes hours, and must not occupy twice its space meanwhile.
    if (batch.length === BATCH && this.volume.admits) await this.policy.releaseBases(false);
    return true;
  }

  private async copyAndRecord(batch: readonly MergeCandidate[], mayContinue: () => boolean): Promise<boolean> {
    const copies: Copy[] = [];
    for (const candidate of batch) {
      if (!mayContinue()) return false;
      // An unreadable block must not hold up the other blocks.
      const copy = await this.copy(candidate).catch((error: unknown) => this.fail(error));
      if (copy === null) this.retry(candidate.index);
      else copies.push(copy);
    }
    await this.record(copies);
    return true;
  }

  /** The policy decides again on a block if a source proves not to be mostly dead. */
  private async select(candidates: readonly MergeCandidate[]): Promise<readonly MergeCandidate[]> {
    const confirmed: MergeCandidate[] = [];
    const corrected: MergeCandidate[] = [];
    for (const candidate of await this.policy.select(candidates)) {
      const needsSample = candidate.sources.some(({ isMostlyDead }) => isMostlyDead);
      const checked = needsSample
        ? await this.sample(candidate).catch((error: unknown) => this.fail(error))
        : candidate;
      if (checked === null) this.retry(candidate.index);
      else (checked === candidate ? confirmed : corrected).push(checked);
    }
    return corrected.length === 0 ? confirmed : [...confirmed, ...(await this.policy.select(corrected))];
  }

  /** Returns null if the block is in use, or its page is not loaded. */
  private async sample(candidate: MergeCandidate): Promise<MergeCandidate | null> {
    const { volume } = this;
    const { unitBytes } = volume.rules;
    if (volume.admits) await this.policy.rateLimiter.take(SAMPLED_UNITS * unitBytes);
    if (!volume.admits || volume.pages.generationOf(candidate.index) !== PARTIAL) return null;
    const block = volume.blockOf(candidate.index);
    let checked: MergeCandidate | null = null;
    await volume.withBlock(block, async () => {
      checked = await checkDeadData(block, candidate, unitBytes);
    });
    return checked;
  }

  /** Copies the units of the candidate's sources. Returns null if the block is in use, or has changed too much. */
  private async copy({ index, sources }: MergeCandidate): Promise<Copy | null> {
    const { volume } = this;
    // The page may have been evicted. The next scan loads it.
    if (volume.pages.generationOf(index) !== PARTIAL) return null;
    const block = volume.blockOf(index);
    if (block.merge === null || !sameObjects(block.merge.sources, sources)) block.merge = { sources, nextUnit: 0 };
    const { merge } = block;
    while (block.merge === merge) {
      const units = nextStep(block, merge).reduce((sum, { first, end }) => sum + end - first, 0);
      if (units === 0) return { block, merge };
      await this.policy.rateLimiter.take(units * volume.rules.unitBytes);
      if (!(await volume.withBlock(block, () => this.copyStep(block, merge)))) break;
    }
    return null;
  }

  /** Copies the next units. The caller has exclusive access to the block. */
  private async copyStep(block: Block, merge: BlockMerge): Promise<void> {
    const extents = nextStep(block, merge);
    if (block.merge !== merge || extents.length === 0) return;
    const { rules } = this.volume;
    const { writable } = block;
    const ranges = await readExtents(block, extents, rules.unitBytes);
    await this.volume.markHot(block);
    const target = writable ?? (await this.openNewObject(block, merge));
    try {
      await settleAll(ranges.map((range) => writeSparse(target, range, rules.granuleBytes)));
    } finally {
      if (target !== writable) target.release();
    }
    merge.nextUnit = extents.at(-1)!.end;
  }

  /**
   * A block whose own object is immutable is merged into a new one. A guest's first write to the block takes the same
   * name, and therefore discards the merge.
   */
  private async openNewObject({ index }: Block, { nextUnit }: BlockMerge): Promise<WritableBlockObject> {
    const { map, blockSizeBytes } = this.volume;
    if (nextUnit > 0) return map.store.object(map.naming, index);
    return createObject(map, index, [], blockSizeBytes);
  }

  /** Syncs the copies, then records the blocks whose merge was not invalidated meanwhile. */
  private async record(copies: readonly Copy[]): Promise<void> {
    const { map } = this.volume;
    if (copies.length > 0 && this.volume.admits) await map.flush();
    else {
      for (const { block } of copies) this.retry(block.index);
      return;
    }
    for (const { block, merge } of copies) {
      await this.volume.withBlock(block, () => this.recordBlock(block, merge));
      // Sources that stay are examined again too, because the entry may have changed since the selection.
      if (block.partial !== null) this.retry(block.index);
    }
  }

  /** The caller has exclusive access to the block. */
  private async recordBlock(block: Block, merge: BlockMerge): Promise<void> {
    const { map, contentRoots } = this.volume;
    const { index, writable } = block;
    const extents = extentsToMerge(block, merge, 0);
    if (block.merge !== merge || extents.length === 0 || nextStep(block, merge).length > 0) return;
    const generation = writable?.generation ?? map.naming;
    const entry = withUnits(block.entry, { generation, index }, extents);
    if (contentRoots?.isDue) await contentRoots.keep();
    await map.recordChange(entryChange(index, entry));
    block.update(entry, writable ?? map.store.object(generation, index));
    block.merge = null;
    this.mergedBlocks++;
  }
}

function sameObjects(some: readonly ObjectName[], others: readonly ObjectName[]): boolean {
  return some.length === others.length && some.every((name, at) => sameObject(name, others[at]!));
}

/** Returns the extents from unit `first` on that the merged sources hold now. */
function extentsToMerge({ partial }: Block, { sources }: BlockMerge, first: number): Extent[] {
  if (partial === null) return [];
  const isMerged = partial.sources.map((source) => sources.some((merged) => sameObject(merged, source)));
  return extentsOf(partial, first).filter(({ source }) => isMerged[source]);
}

function nextStep(block: Block, merge: BlockMerge): Extent[] {
  const step: Extent[] = [];
  let units = 0;
  for (const extent of extentsToMerge(block, merge, merge.nextUnit)) {
    if (units === STEP_UNITS) break;
    const count = Math.min(extent.end - extent.first, STEP_UNITS - units);
    step.push({ ...extent, end: extent.first + count });
    units += count;
  }
  return step;
}
