/**
 * The state that the concurrent copy-on-write changes of one block share: the block's own object, which the first of
 * them creates, and the units whose data is complete but not yet in the journal.
 *
 * A journal record holds the whole entry, so it includes the units of all earlier records that are still
 * in flight. A change therefore succeeds with any record that includes it, and fails only when the last one has failed.
 * The data that a failed change leaves in the object stays invisible, because no later record includes it.
 */
import { assert } from '../../base/index.ts';
import type { ObjectRange, WritableBlockObject } from '../../blocker/index.ts';
import { entryChange, type UnitRange, withUnits } from '../../mapper/index.ts';
import type { Block } from './block.ts';
import type { CopyingVolume } from './copy-on-write.ts';
import { createObject } from './own-object.ts';

/** A change whose data is in the object. */
interface UnrecordedChange {
  readonly units: readonly UnitRange[];
  /** A full store must accept its record. */
  readonly evenWhenFull: boolean;
  resolve(): void;
  reject(error: unknown): void;
}

export class GrowingObject {
  private readonly volume: CopyingVolume;
  private readonly block: Block;
  private own: WritableBlockObject | null;
  /** Resolves when the creation in flight has ended, with any result. */
  private creation: Promise<void> | null = null;
  /** In journal order. */
  private readonly unrecorded: UnrecordedChange[] = [];
  private users = 0;

  private constructor(volume: CopyingVolume, block: Block) {
    this.volume = volume;
    this.block = block;
    this.own = block.writable;
    // A merge of this block copies into the object that is about to be created again.
    if (this.own === null) block.merge = null;
  }

  /** The caller must call `release` when its change has ended. */
  static acquire(volume: CopyingVolume, block: Block): GrowingObject {
    block.growing ??= new GrowingObject(volume, block);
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
  async open(data: readonly ObjectRange[], isScan = false): Promise<{ own: WritableBlockObject; isNew: boolean }> {
    // A creation may erase a leftover object, so no other change may write before it has ended.
    while (this.creation !== null) await this.creation;
    if (this.own !== null) return { own: this.own, isNew: false };
    const { promise, resolve } = Promise.withResolvers<void>();
    this.creation = promise;
    try {
      this.own = await createObject(this.volume.map, this.block.index, data, this.volume.blockSizeBytes, isScan);
      return { own: this.own, isNew: true };
    } finally {
      this.creation = null;
      resolve();
    }
  }

  /** Adds units whose data is complete to the entry. Resolves when the journal and the block show them. */
  record(units: readonly UnitRange[], evenWhenFull = false): Promise<void> {
    const { block, own, unrecorded } = this;
    assert(own !== null, 'units are recorded after their data is written');
    return new Promise((resolve, reject) => {
      const change = {
        units,
        evenWhenFull: evenWhenFull && unrecorded.every((each) => each.evenWhenFull),
        resolve,
        reject,
      };
      unrecorded.push(change);
      const entry = withUnits(
        block.entry,
        own,
        unrecorded.flatMap((each) => each.units),
      );
      const record = entryChange(block.index, entry);
      this.volume.map.recordChange(change.evenWhenFull ? { ...record, evenWhenFull: true } : record).then(
        () => {
          block.update(entry, own);
          for (const each of unrecorded.splice(0, unrecorded.indexOf(change) + 1)) each.resolve();
        },
        (error: unknown) => {
          if (change === unrecorded.at(-1)) for (const each of unrecorded.splice(0)) each.reject(error);
        },
      );
    });
  }
}
