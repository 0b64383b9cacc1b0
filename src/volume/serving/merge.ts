/**
 * Completes partial copy-on-write blocks in the background: copies the missing sub-blocks from the base into the
 * block's own object, then records the entry as plain, so that GC can free the base. A clone thus becomes independent
 * of its parent for the blocks that it has written. It shares the other blocks permanently, at no cost.
 *
 * A block is not merged at its first write. A scan repeats as long as the map has partial blocks, and picks a block
 * that has gained no sub-block since the previous scan or already holds half of them. The copy proceeds a few
 * sub-blocks at a time, each step with exclusive access to the block. Guest I/O continues between steps: a sub-block
 * that the guest writes is no longer copied, or overwrites the copy. The copies of several blocks are synced together
 * and only then recorded, so a plain entry never survives a power failure without its data.
 */
import { AssertionFailure, assert } from '../../base/index.ts';
import { storeCall } from '../../blocker/index.ts';
import { END, MISSING, type OpenMap, PARTIAL, type PagedTree, SUB_BLOCKS } from '../../mapper/index.ts';
import type { Block } from './block.ts';
import { dataRuns } from './copy-whole.ts';
import { setPlain } from './own-object.ts';
import { hasSubBlock, isComplete, NO_SUB_BLOCKS, type Presence, withSubBlocks } from './partial-blocks.ts';

/** Sub-blocks copied in one step, during which guest I/O to the block waits: 256 KiB of the default 4 MiB. */
const STEP_SUB_BLOCKS = 4;
/** Blocks that share one sync. */
const BATCH = 16;
/** The cost of reading one map page, for the rate limiter. */
const PAGE_BYTES = 16 << 10;

/** The rate limiter for the merges of all volumes of a process. */
export interface MergeRateLimiter {
  /** Resolves when the caller may copy this many bytes. */
  take(bytes: number): Promise<void>;
  /** Resolves when the next scan is due. */
  pause(): Promise<void>;
}

/** The progress of one block's merge: the sub-blocks copied from the base, which the entry does not show yet. */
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
}

type Copy = { readonly block: Block; readonly merge: BlockMerge };

export class Merger {
  private readonly volume: MergedVolume;
  private readonly rateLimiter: MergeRateLimiter;
  mergedBlocks = 0;
  private running = false;
  private again = false;

  constructor(volume: MergedVolume, rateLimiter: MergeRateLimiter) {
    this.volume = volume;
    this.rateLimiter = rateLimiter;
  }

  /** Starts scanning, because there may be a partial block. */
  wanted(): void {
    this.again = true;
    if (this.running) return;
    this.running = true;
    void this.run();
  }

  private async run(): Promise<void> {
    while (this.again && !this.volume.revoked) {
      await this.rateLimiter.pause();
      this.again = false;
      try {
        await this.walk();
      } catch (error) {
        // An unreadable page or a failed sync. Guest I/O gets the error by itself, and the next scan retries.
        if (error instanceof AssertionFailure) throw error;
        this.again = true;
      }
    }
    this.running = false;
  }

  private async walk(): Promise<void> {
    const copies: Copy[] = [];
    for (
      let index = await this.nextPartial(0);
      index !== END && this.volume.admits;
      index = await this.nextPartial(index + 1)
    ) {
      // An unreadable block or a full store must not hold up the other blocks. I/O to the block gets the error by
      // itself, and the next scan retries.
      const copy = await this.copy(index).catch((error: unknown) => {
        if (error instanceof AssertionFailure) throw error;
        return null;
      });
      if (copy !== null) copies.push(copy);
      if (copies.length === BATCH) await this.record(copies.splice(0));
    }
    // The volume was stopped for a snapshot point or a handover. The next scan finds the blocks that are still partial
    // and live.
    if (!this.volume.admits) this.again = true;
    await this.record(copies);
  }

  private async nextPartial(index: number): Promise<number> {
    const { pages } = this.volume;
    for (;;) {
      const next = pages.nextPartial(index);
      if (next !== MISSING) return next;
      await this.rateLimiter.take(PAGE_BYTES);
      await pages.loadNextPartial(index);
    }
  }

  /** Copies all sub-blocks that a block lacks. Returns null if the block should not be merged, or not yet. */
  private async copy(index: number): Promise<Copy | null> {
    const { volume } = this;
    // The page was evicted right after it was loaded, or the entry has changed.
    if (volume.pages.generationOf(index) !== PARTIAL) {
      this.again = true;
      return null;
    }
    // The block is shared again, so its next write copies it whole.
    if (!volume.map.isLive(volume.pages.partial(index).generation)) return null;
    const block = volume.blockOf(index);
    const { partial } = block;
    this.again = true;
    if (partial === null || block.writable === null || (block.recentlyCopied && !isHalf(partial))) {
      block.recentlyCopied = false;
      return null;
    }
    block.merge ??= { copied: NO_SUB_BLOCKS };
    const { merge } = block;
    for (;;) {
      if (block.merge !== merge || block.partial === null) return null;
      if (isComplete(union(block.partial, merge.copied))) return { block, merge };
      await this.rateLimiter.take((STEP_SUB_BLOCKS * volume.blockSizeBytes) / SUB_BLOCKS);
      if (!(await volume.withBlock(block, () => this.copyStep(block, merge)))) return null;
    }
  }

  /** Copies the next missing sub-blocks. The caller has exclusive access to the block. */
  private async copyStep(block: Block, merge: BlockMerge): Promise<void> {
    const { partial, base, writable } = block;
    if (block.merge !== merge || partial === null) return;
    assert(base !== null && writable !== null, 'a partial block that is merged has a base and its own object');
    const subBlockBytes = this.volume.blockSizeBytes / SUB_BLOCKS;
    const run = missingRun(union(partial, merge.copied));
    if (run === null) return;
    const start = run.first * subBlockBytes;
    const bytes = new Uint8Array((run.last + 1) * subBlockBytes - start);
    await storeCall((waiter) => base.read(start, bytes, waiter));
    const runs = dataRuns(bytes, subBlockBytes);
    // Zeros are not copied, but a failed change may have left data in their place.
    if (runs[0]?.data.byteLength !== bytes.byteLength)
      await storeCall((waiter) => writable.zero(start, bytes.byteLength, waiter));
    for (const { start: at, data } of runs) await storeCall((waiter) => writable.write(start + at, data, waiter));
    merge.copied = withSubBlocks(merge.copied, run.first, run.last);
  }

  /** Syncs the copies, then records the blocks whose merge was not invalidated meanwhile. */
  private async record(copies: readonly Copy[]): Promise<void> {
    const { map } = this.volume;
    if (copies.length === 0 || !this.volume.admits) return;
    await map.flush();
    for (const { block, merge } of copies) {
      await this.volume.withBlock(block, async () => {
        const { partial, writable } = block;
        if (block.merge !== merge || partial === null || writable === null) return;
        await map.recordChange({ kind: 'plain', index: block.index, generation: writable.generation });
        setPlain(block, writable);
        this.mergedBlocks++;
      });
    }
  }
}

function union(a: Presence, b: Presence): Presence {
  return { presenceLow: (a.presenceLow | b.presenceLow) >>> 0, presenceHigh: (a.presenceHigh | b.presenceHigh) >>> 0 };
}

function isHalf(presence: Presence): boolean {
  let count = 0;
  for (let subBlock = 0; subBlock < SUB_BLOCKS; subBlock++) if (hasSubBlock(presence, subBlock)) count++;
  return count >= SUB_BLOCKS / 2;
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
