/** The parameters of copy-on-write for one volume. */
import { type Log, silentLog } from '../../base/index.ts';
import { ALLOCATION_BYTES, type ObjectName } from '../../blocker/index.ts';
import { MAX_SOURCES, SUB_BLOCKS, UNITS } from '../../mapper/index.ts';
import type { Block } from './block.ts';

export interface CopyOptions {
  readonly blockSizeBytes: number;
  readonly isOnDamageRecord?: ((object: ObjectName) => boolean) | undefined;
}

export class CopyRules {
  readonly unitBytes: number;
  /** The size and alignment of the smallest copy. Less than an allocation would save no space. */
  readonly granuleBytes: number;
  readonly log: Log;
  private readonly options: CopyOptions;

  constructor(options: CopyOptions, log: Log = silentLog) {
    this.options = options;
    this.log = log;
    this.unitBytes = options.blockSizeBytes / UNITS;
    this.granuleBytes = Math.max(this.unitBytes, Math.min(ALLOCATION_BYTES, options.blockSizeBytes / SUB_BLOCKS));
  }

  /** Returns true if a change of the block needs a new object, for which its entry has no place. */
  needsFold({ entry, writable }: Block): boolean {
    return writable === null && entry.sources.length >= MAX_SOURCES;
  }

  /** A copy of a damaged object could not be healed, and no scrub would find it. */
  mayCopyFrom(source: ObjectName): boolean {
    return this.options.isOnDamageRecord?.(source) !== true;
  }
}
