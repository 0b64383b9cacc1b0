/**
 * Completes partial copy-on-write blocks in the background where that lets GC free their base: copies the missing
 * sub-blocks into the block's own object, then records the entry as plain. The policy selects the blocks (ADR 19).
 *
 * A block is examined once it has gained no sub-block between two scans. The whole map is examined when the volume is
 * opened, and when a map that used a base has ended. An idle volume is therefore not scanned again, however many
 * partial blocks it keeps.
 *
 * The copy proceeds a few sub-blocks at a time, each step with exclusive access to the block. Guest I/O continues
 * between steps: a sub-block that the guest writes is no longer copied, or overwrites the copy. The copies of several
 * blocks are synced together and only then recorded, so a plain entry never survives a power failure without its data.
 */
import { AssertionFailure, assert, EMPTY, type VolumeId } from '../../base/index.ts';
import { storeCall, type WritableBlockObject } from '../../blocker/index.ts';
import {
  END,
  MISSING,
  type OpenMap,
  PARTIAL,
  type PagedTree,
  type PartialEntry,
  SUB_BLOCKS,
} from '../../mapper/index.ts';
import type { Block } from './block.ts';
import { createObject, setPlain } from './own-object.ts';
import {
  dataRuns,
  hasSubBlock,
  isComplete,
  isHalf,
  NO_SUB_BLOCKS,
  type Presence,
  readComposed,
  withSubBlocks,
} from './partial-blocks.ts';

/** Sub-blocks copied in one step, during which guest I/O to the block waits: 256 KiB of the default 4 MiB. */
const STEP_SUB_BLOCKS = 4;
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

export interface MergeCandidate {
  readonly index: number;
  readonly entry: PartialEntry;
  /** The block has gained half of its sub-blocks, and no snapshot has its own object yet. */
  readonly isHalfWritten: boolean;
}

/** Decides which blocks of one volume are merged. No decision can endanger data. */
export interface MergePolicy {
  readonly rateLimiter: MergeRateLimiter;
  /** Returns the candidates that are worth merging. */
  select(candidates: readonly MergeCandidate[]): Promise<readonly MergeCandidate[]>;
  /** Called when the map with this log has ended. Returns true if `select` has rejected a block because of it. */
  forgetUser(log: VolumeId): boolean;
  /** Returns true if the store can spare these bytes until GC has freed the bases. */
  hasSpaceFor(bytes: number): Promise<boolean>;
  /** Lets GC free the bases of the merged blocks: at once if `isUrgent`, and otherwise in its next cycle. */
  releaseBases(isUrgent: boolean): Promise<void>;
}

/** The progress of one block's merge: the copied sub-blocks, which the entry does not show yet. */
export interface BlockMerge {
  copied: Presence;
}

/** The part of the volume that a merge uses. */
export interface MergedVolume {
  readonly map: OpenMap;
  readonly pages: PagedTree;
  readonly blockSizeBytes: number;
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
  /** The current scan has met an error, or a store without free space. */
  private hasFailed = false;
  private running = false;

  constructor(volume: MergedVolume, policy: MergePolicy) {
    this.volume = volume;
    this.policy = policy;
  }

  /** Called after each change that leaves a block partial. */
  blockChanged(index: number): void {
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
    for (let pauses = 1; this.hasWork && !this.volume.revoked; ) {
      for (let pause = 0; pause < pauses && !this.volume.revoked; pause++) await this.policy.rateLimiter.pause();
      this.hasFailed = false;
      if (this.volume.admits) await this.scan();
      pauses = this.hasFailed ? Math.min(2 * pauses, MAX_PAUSES) : 1;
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
    await this.policy.releaseBases(isWholeMap || mergedBlocks - releasedBlocks >= BATCH);
    this.releasedBlocks = mergedBlocks;
  }

  private async *allPartial(): AsyncIterable<number> {
    const { volume } = this;
    for (let index = 0; !volume.revoked; ) {
      const next = volume.pages.nextPartial(index);
      if (next === END) return;
      if (next === MISSING) {
        await this.policy.rateLimiter.take(PAGE_BYTES);
        await volume.pages.loadNextPartial(index);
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
      if (pages.generationOf(index) !== PARTIAL) continue;
      const entry = pages.partial(index);
      candidates.push({ index, entry, isHalfWritten: map.isLive(entry.generation) && isHalf(entry) });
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
    const selected = await policy.select(candidates);
    for (let at = 0; at < selected.length; at += BATCH) {
      const batch = selected.slice(at, at + BATCH);
      if (!(await policy.hasSpaceFor(batch.length * volume.blockSizeBytes))) {
        this.hasFailed = true;
        return false;
      }
      const copies: Copy[] = [];
      for (const candidate of batch) {
        if (!mayContinue()) return false;
        // An unreadable block must not hold up the other blocks.
        const copy = await this.copy(candidate).catch((error: unknown) => this.fail(error));
        if (copy === null) this.retry(candidate.index);
        else copies.push(copy);
      }
      await this.record(copies);
      // A large volume takes hours, and must not occupy twice its space meanwhile.
      if (batch.length === BATCH && volume.admits) await policy.releaseBases(false);
    }
    return true;
  }

  /** Copies all sub-blocks that a block lacks. Returns null if the block is in use, or has changed too much. */
  private async copy({ index, entry }: MergeCandidate): Promise<Copy | null> {
    const { volume } = this;
    // The page may have been evicted. The next scan loads it.
    if (volume.pages.generationOf(index) !== PARTIAL) return null;
    const { generation, base } = volume.pages.partial(index);
    if (generation !== entry.generation || base !== entry.base) return null;
    const block = volume.blockOf(index);
    block.merge ??= { copied: NO_SUB_BLOCKS };
    const { merge } = block;
    for (;;) {
      if (block.merge !== merge || block.partial === null) return null;
      if (isComplete(inTarget(block, merge))) return { block, merge };
      await this.policy.rateLimiter.take((STEP_SUB_BLOCKS * volume.blockSizeBytes) / SUB_BLOCKS);
      if (!(await volume.withBlock(block, () => this.copyStep(block, merge)))) return null;
    }
  }

  /** Copies the next missing sub-blocks. The caller has exclusive access to the block. */
  private async copyStep(block: Block, merge: BlockMerge): Promise<void> {
    const { partial, base, object, writable } = block;
    if (block.merge !== merge || partial === null) return;
    assert(base !== null && object !== null, 'a partial block has both objects');
    const { blockSizeBytes } = this.volume;
    const subBlockBytes = blockSizeBytes / SUB_BLOCKS;
    const run = missingRun(inTarget(block, merge));
    if (run === null) return;
    const start = run.first * subBlockBytes;
    const bytes = new Uint8Array((run.last + 1) * subBlockBytes - start);
    await readComposed(object, base, partial, start, bytes, blockSizeBytes);
    const runs = dataRuns(bytes, subBlockBytes);
    await this.volume.markHot(block);
    const target = writable ?? (await this.openNewObject(block, merge));
    try {
      // Zeros are not copied, but a failed change may have left data in their place.
      if (runs[0]?.data.byteLength !== bytes.byteLength)
        await storeCall((waiter) => target.zero(start, bytes.byteLength, waiter));
      for (const { start: at, data } of runs) await storeCall((waiter) => target.write(start + at, data, waiter));
    } finally {
      if (target !== writable) target.release();
    }
    merge.copied = withSubBlocks(merge.copied, run.first, run.last);
  }

  /**
   * A block whose own object is immutable is merged into a new one. A guest's first write to the block takes the same
   * name, and therefore discards the merge.
   */
  private async openNewObject({ index }: Block, { copied }: BlockMerge): Promise<WritableBlockObject> {
    const { map, blockSizeBytes } = this.volume;
    if (hasSubBlock(copied, 0)) return map.store.object(map.naming, index);
    return createObject(map, index, 0, EMPTY, blockSizeBytes);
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
      await this.volume.withBlock(block, async () => {
        if (block.merge !== merge || block.partial === null) return;
        const generation = block.writable?.generation ?? map.naming;
        await map.recordChange({ kind: 'plain', index: block.index, generation });
        setPlain(block, block.writable ?? map.store.object(generation, block.index));
        this.mergedBlocks++;
      });
      if (block.partial !== null) this.retry(block.index);
    }
  }
}

/** Returns the sub-blocks that are in the object into which the block is merged. */
function inTarget({ partial, writable }: Block, { copied }: BlockMerge): Presence {
  if (partial === null || writable === null) return copied;
  return {
    presenceLow: (partial.presenceLow | copied.presenceLow) >>> 0,
    presenceHigh: (partial.presenceHigh | copied.presenceHigh) >>> 0,
  };
}

/** Returns the first run of sub-blocks that are not in the set, at most one step long. */
function missingRun(presence: Presence): { first: number; last: number } | null {
  let first = 0;
  while (first < SUB_BLOCKS && hasSubBlock(presence, first)) first++;
  if (first === SUB_BLOCKS) return null;
  let last = first;
  while (last + 1 < SUB_BLOCKS && last + 1 < first + STEP_SUB_BLOCKS && !hasSubBlock(presence, last + 1)) last++;
  return { first, last };
}
