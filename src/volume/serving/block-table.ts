/** The cached blocks of a served volume: loads their map entries, opens and fences their objects, evicts them. */
import { ArchipelagoError, assert, type Generation } from '../../base/index.ts';
import { type BlockObject, type BlockStore, storeCall, type WritableBlockObject } from '../../blocker/index.ts';
import { MISSING, type OpenMap, PARTIAL, type PagedTree } from '../../mapper/index.ts';
import type { VolumeIo } from '../device.ts';
import type { ServingLease } from '../lease.ts';
import { Block } from './block.ts';
import type { BlockBudget } from './block-budget.ts';
import { ClosedObjects } from './closed-objects.ts';
import type { BlockFencer } from './fencing.ts';
import type { Responses } from './responses.ts';

/** The part of the volume that its blocks use. */
export interface BlockTableOwner {
  readonly pages: PagedTree;
  readonly owned: { readonly map: OpenMap; readonly lease: ServingLease } | null;
  readonly fencer: BlockFencer | null;
  runQueue(block: Block): void;
  complete(io: VolumeIo, error: ArchipelagoError | null): void;
}

export class BlockTable {
  private readonly blocks = new Map<number, Block>();
  private readonly volume: BlockTableOwner;
  private readonly blockStore: BlockStore;
  private readonly budget: BlockBudget;
  private readonly responses: Responses;
  /** Null for a snapshot: the registry has recorded it, so all its objects are immutable. */
  private readonly closed: ClosedObjects | null;

  constructor(volume: BlockTableOwner, blockStore: BlockStore, budget: BlockBudget, responses: Responses) {
    this.volume = volume;
    this.blockStore = blockStore;
    this.budget = budget;
    this.responses = responses;
    const { owned } = volume;
    this.closed = owned && new ClosedObjects(blockStore, owned.map, () => owned.lease.valid && !responses.revoked);
  }

  get(index: number): Block | undefined {
    return this.blocks.get(index);
  }

  /** Adds a block. `generation` is its map entry, or `MISSING` if its page must be loaded first. */
  remember(index: number, generation: number): Block {
    if (this.budget.isExhaustedFor(this.blocks.size)) this.forgetUnused();
    const block = new Block(index);
    this.blocks.set(index, block);
    this.budget.record(1);
    if (generation === MISSING) {
      this.load(block);
    } else {
      this.adoptEntry(block, generation);
    }
    return block;
  }

  private load(block: Block): void {
    block.exclusive = true;
    this.volume.pages.load(block.index).then(
      () => this.loaded(block),
      (error: unknown) => this.loadFailed(block, ArchipelagoError.from(error, `map of block ${block.index}`)),
    );
  }

  private loaded(block: Block): void {
    const generation = this.volume.pages.generationOf(block.index);
    if (generation === MISSING) {
      // The page was evicted again right after it was loaded.
      this.load(block);
      return;
    }
    block.exclusive = false;
    this.adoptEntry(block, generation);
    this.volume.runQueue(block);
  }

  private loadFailed(block: Block, error: ArchipelagoError): void {
    this.forget(block.index);
    for (let io = block.queue.shift(); io !== null; io = block.queue.shift()) this.volume.complete(io, error);
  }

  private adoptEntry(block: Block, generation: number): void {
    if (generation === 0) return;
    const partial = generation === PARTIAL ? this.volume.pages.partial(block.index) : null;
    const own = partial?.generation ?? (generation as Generation);
    const objectIndex = this.volume.pages.objectIndexOf(block.index);
    block.partial = partial;
    if (partial) block.base = this.openClosed(partial.base, partial.baseIndex);
    const { owned, fencer } = this.volume;
    if (owned?.map.isLive(own)) {
      assert(objectIndex === block.index, 'a placed entry is never live');
      block.writable = owned.map.store.object(own, block.index);
      block.object = block.writable;
      if (fencer !== null && owned.map.isUnclean(own) && !fencer.has(block.index)) this.fence(block, block.writable);
    } else {
      block.object = this.openClosed(own, objectIndex);
    }
  }

  private openClosed(generation: Generation, index: number): BlockObject {
    return this.closed?.open(generation, index) ?? this.blockStore.immutableObject(generation, index);
  }

  /**
   * Fences the block object before any other use, because writes in flight from a previous owner could overwrite it. A
   * drain waits for this too.
   */
  private fence(block: Block, writable: WritableBlockObject): void {
    block.exclusive = true;
    this.responses.inFlight++;
    storeCall((waiter) => writable.fence(waiter)).then(
      () => this.fenceEnded(block, null),
      (error: unknown) => this.fenceEnded(block, ArchipelagoError.from(error, `fencing block ${block.index}`)),
    );
  }

  private fenceEnded(block: Block, error: ArchipelagoError | null): void {
    block.exclusive = false;
    block.fenceError = block.describe(error);
    if (block.fenceError !== null) {
      block.releaseObjects();
      this.loadFailed(block, block.fenceError);
    } else {
      this.volume.fencer?.add(block.index);
      this.volume.runQueue(block);
    }
    this.responses.ended();
  }

  private forget(index: number): void {
    if (this.blocks.delete(index)) this.budget.record(-1);
  }

  /** Second-chance eviction: blocks used since the last pass stay for one more. */
  private forgetUnused(): void {
    for (const [index, block] of this.blocks) {
      if (block.idle && !block.used) {
        block.releaseObjects();
        this.forget(index);
      }
      block.used = false;
    }
  }

  /** Drops all blocks, which must be idle. */
  clear(): void {
    for (const block of this.blocks.values()) {
      assert(block.idle, 'cached blocks are dropped only after a drain');
      block.releaseObjects();
    }
    this.budget.record(-this.blocks.size);
    this.blocks.clear();
  }
}
