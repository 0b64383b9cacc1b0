/** Planted bugs of the classes scenario. Each omits one rule of a move. */
import { Mover } from '../../../src/blocker/classes/mover.ts';
import { ClassPlacement } from '../../../src/blocker/classes/placement.ts';
import { type BlockStore, openMemoryStore } from '../../../src/blocker/index.ts';
import type { MemoryClasses } from '../../../src/blocker/memory-classes.ts';
import { MoveTransfer } from '../../../src/services/classes/transfer.ts';
import { type ModelBug, replace } from '../model/planting.ts';

const memoryStore: BlockStore = Object.getPrototypeOf(openMemoryStore());

export const BUGS: readonly ModelBug[] = [
  {
    name: 'move-without-a-stamp',
    mistake: 'all runs of moves have one stamp, so a paused run deletes the copy that a later run has left',
    seed: 5,
    caughtBy: 'no-object-lost',
    plant: () =>
      replace(Mover.prototype, Mover.prototype.move, function (move, ...parameters) {
        Object.assign(this, { stamp: 2 ** 52 });
        return move(...parameters);
      }),
  },
  {
    name: 'search-of-one-round',
    mistake: 'an object counts as missing once each known pool has lacked it, although a move may have passed between',
    seed: 2,
    caughtBy: 'found-if-present',
    plant: () =>
      replace(ClassPlacement.prototype, ClassPlacement.prototype.find, async function (_, name) {
        await this.refresh();
        const found = await this['probeAll'](name);
        if (found instanceof Error) throw found;
        return found;
      }),
  },
  {
    name: 'move-without-a-snapshot',
    mistake: 'a move takes its objects from a listing, and so includes those that the owner still writes',
    seed: 2,
    caughtBy: 'correct-data',
    plant: () =>
      replace(MoveTransfer.prototype, MoveTransfer.prototype['names'], async function* () {
        const snapshot = this['plan'].snapshots[0]!.id;
        for await (const names of (this['options'].store as BlockStore).list('object', () => true))
          for (const name of names) yield { ...name, snapshot };
      }),
  },
  {
    name: 'healing-of-one-copy',
    mistake: 'a healing restores only the first copy that it finds',
    seed: 2,
    caughtBy: 'healed-in-every-copy',
    plant: () =>
      replace(memoryStore, memoryStore.restoreBlock, async function (_, name, bytes) {
        const copy = await (this.classes as MemoryClasses).placement.findIfAny(name);
        await copy?.pool.restore(name, bytes);
      }),
  },
];
