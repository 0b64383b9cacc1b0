/**
 * The parameters of copy-on-write that depend on the feature level and the block size. Each change reads them when it
 * starts, so the level may rise at any time.
 */
import { type Log, silentLog } from '../../base/index.ts';
import { ALLOCATION_BYTES, type ObjectName } from '../../blocker/index.ts';
import { type BlockEntry, hasBitmapForm, MAX_SOURCES, SUB_BLOCKS, UNITS } from '../../mapper/index.ts';
import type { Block } from './block.ts';

const BITMAP_SOURCES = 2;

export interface CopyOptions {
  readonly blockSizeBytes: number;
  /** Returns true if all nodes can read entries in extent form. Without it, entries keep the bitmap form. */
  readonly allowsExtents?: () => boolean;
  readonly isOnDamageRecord?: ((object: ObjectName) => boolean) | undefined;
}

export class CopyRules {
  readonly unitBytes: number;
  readonly log: Log;
  private readonly options: CopyOptions;

  constructor(options: CopyOptions, log: Log = silentLog) {
    this.options = options;
    this.log = log;
    this.unitBytes = options.blockSizeBytes / UNITS;
  }

  /** A recovery to a lower feature level leaves an entry its extents. */
  usesExtents(entry: BlockEntry): boolean {
    return this.options.allowsExtents?.() === true || !hasBitmapForm(entry);
  }

  /** Returns the size and alignment of the smallest copy. Less than an allocation would save no space. */
  granuleBytes(entry: BlockEntry): number {
    const subBlockBytes = this.options.blockSizeBytes / SUB_BLOCKS;
    if (!this.usesExtents(entry)) return subBlockBytes;
    return Math.max(this.unitBytes, Math.min(ALLOCATION_BYTES, subBlockBytes));
  }

  /** Returns true if a change of the block needs a new object, for which its entry has no place. */
  needsFold({ entry, writable }: Block): boolean {
    return writable === null && entry.sources.length >= (this.usesExtents(entry) ? MAX_SOURCES : BITMAP_SOURCES);
  }

  /** A copy of a damaged object could not be healed, and no scrub would find it. */
  mayCopyFrom(source: ObjectName): boolean {
    return this.options.isOnDamageRecord?.(source) !== true;
  }
}
