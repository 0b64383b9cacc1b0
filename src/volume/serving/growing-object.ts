/**
 * The state that the concurrent copy-on-write changes of one block share: the block's own object, which the first of
 * them creates, and the sub-blocks whose data is complete but not yet in the journal.
 *
 * A journal record holds the whole presence bitmap, so it includes the sub-blocks of all earlier records that are still
 * in flight. A change therefore succeeds with any record that includes it, and fails only when the last one has failed.
 * The data that a failed change leaves in the object stays invisible, because no later record includes it.
 */
import { assert } from '../../base/index.ts';
import type { BlockObject, WritableBlockObject } from '../../blocker/index.ts';
import type { OpenMap } from '../../mapper/index.ts';
import type { Block } from './block.ts';
import { createObject, setPlain } from './own-object.ts';
import { isComplete, NO_SUB_BLOCKS, type Presence, withSubBlocks } from './partial-blocks.ts';

/** Sub-blocks `first` to `last` (inclusive), whose data is in the object. */
interface UnrecordedRun {
  readonly first: number;
  readonly last: number;
  resolve(): void;
  reject(error: unknown): void;
}

export class GrowingObject {
  readonly base: BlockObject;
  private readonly map: OpenMap;
  private readonly block: Block;
  private readonly blockSizeBytes: number;
  private own: WritableBlockObject | null;
  /** Resolves when the creation in flight has ended, with any result. */
  private creation: Promise<void> | null = null;
  /** In journal order. */
  private readonly unrecorded: UnrecordedRun[] = [];
  private users = 0;

  private constructor(map: OpenMap, block: Block, blockSizeBytes: number) {
    const base = block.partial ? block.base : block.object;
    assert(base !== null, 'a shared block has an object to read from');
    this.map = map;
    this.block = block;
    this.blockSizeBytes = blockSizeBytes;
    this.base = base;
    this.own = block.writable;
  }

  /** The caller must call `release` when its change has ended. */
  static acquire(map: OpenMap, block: Block, blockSizeBytes: number): GrowingObject {
    block.growing ??= new GrowingObject(map, block, blockSizeBytes);
    block.growing.users++;
    return block.growing;
  }

  release(): void {
    if (--this.users > 0) return;
    this.block.growing = null;
    // All changes have failed, so no entry refers to the object.
    if (this.own !== this.block.writable) this.own?.release();
  }

  /** Returns the object. If it does not exist yet, this call creates it with `data`, and `isNew` is true. */
  async open(start: number, data: Uint8Array): Promise<{ own: WritableBlockObject; isNew: boolean }> {
    // A creation may erase a leftover object, so no other change may write before it has ended.
    while (this.creation !== null) await this.creation;
    if (this.own !== null) return { own: this.own, isNew: false };
    const { promise, resolve } = Promise.withResolvers<void>();
    this.creation = promise;
    try {
      this.own = await createObject(this.map, this.block.index, start, data, this.blockSizeBytes);
      return { own: this.own, isNew: true };
    } finally {
      this.creation = null;
      resolve();
    }
  }

  /** Adds sub-blocks whose data is complete to the entry. Resolves when the journal and the block show them. */
  record(first: number, last: number): Promise<void> {
    const { block, base, own, unrecorded } = this;
    assert(own !== null, 'sub-blocks are recorded after their data is written');
    return new Promise((resolve, reject) => {
      const run = { first, last, resolve, reject };
      unrecorded.push(run);
      let presence: Presence = block.partial ?? NO_SUB_BLOCKS;
      for (const each of unrecorded) presence = withSubBlocks(presence, each.first, each.last);
      const { generation } = own;
      const entry = { generation, base: base.generation, baseIndex: base.index, ...presence };
      const { index } = block;
      const isPlain = isComplete(presence);
      this.map.recordChange(isPlain ? { kind: 'plain', index, generation } : { kind: 'partial', index, ...entry }).then(
        () => {
          block.partial = entry;
          block.base = base;
          block.object = own;
          block.writable = own;
          if (isPlain) setPlain(block, own);
          for (const each of unrecorded.splice(0, unrecorded.indexOf(run) + 1)) each.resolve();
        },
        (error: unknown) => {
          if (run === unrecorded.at(-1)) for (const each of unrecorded.splice(0)) each.reject(error);
        },
      );
    });
  }
}
