/** The cached blocks of a served volume: loads their map entries, opens and fences their objects, evicts them. */
import { ArchipelagoError, assert, type Generation } from '../../base/index.ts';
import {
  type BlockObject,
  type BlockStore,
  type ObjectName,
  storeCall,
  type WritableBlockObject,
} from '../../blocker/index.ts';
import { MISSING, type OpenMap, type PagedTree } from '../../mapper/index.ts';
import type { VolumeIo } from '../device.ts';
import type { ServingLease } from '../lease.ts';
import { Block } from './block.ts';
import type { BlockBudget } from './block-budget.ts';
import { ClosedObjects } from './closed-objects.ts';
import type { BlockFencer } from './fencing.ts';
import type { KnownDamage } from './known-damage.ts';
import type { Responses } from './responses.ts';

/** The source of generation 0. */
const ZEROS: BlockObject = {
  generation: 0 as Generation,
  index: 0,
  release: () => undefined,
  read(_offset, into) {
    into.fill(0);
    return true;
  },
  readRanges(ranges) {
    for (const { bytes } of ranges) bytes.fill(0);
    return true;
  },
};

/** The part of the volume that its blocks use. */
export interface BlockTableOwner {
  readonly pages: PagedTree;
  readonly owned: { readonly map: OpenMap; readonly lease: ServingLease } | null;
  readonly fencer: BlockFencer | null;
  readonly damage: KnownDamage;
  runQueue(block: Block): void;
  coversBlock(block: Block, io: VolumeIo): boolean;
  /** Executes a change that covers the locked block, without its objects. Resolves to the result. */
  replace(block: Block, io: VolumeIo): Promise<ArchipelagoError | null>;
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
  /** The blocks that may be added beyond the budget before the next eviction pass. */
  private graceBlocks = 0;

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
    if (this.budget.isExhaustedFor(this.blocks.size) && --this.graceBlocks < 0) this.forgetUnused();
    const block = new Block(index, this.volume.damage);
    this.blocks.set(index, block);
    this.budget.record(block.weight);
    if (generation === MISSING) {
      this.load(block);
    } else {
      this.adoptEntry(block);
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
    this.adoptEntry(block);
    this.volume.runQueue(block);
  }

  private loadFailed(block: Block, error: ArchipelagoError): void {
    this.forget(block);
    for (let io = block.queue.shift(); io !== null; io = block.queue.shift()) this.volume.complete(io, error);
  }

  private adoptEntry(block: Block): void {
    const { owned, fencer, pages } = this.volume;
    const entry = pages.entryOf(block.index);
    if (entry === null) return;
    const { generation, index } = entry.sources[0];
    const writable = owned?.map.isLive(generation) ? owned.map.store.object(generation, index) : null;
    assert(writable === null || index === block.index, 'a placed entry is never live');
    const sources = entry.sources.map((source, at) => (at === 0 && writable ? writable : this.openClosed(source)));
    block.open(entry, sources, writable);
    // A cached block gains at most one more source, because a snapshot point empties the table.
    this.budget.record(sources.length - block.weight);
    block.weight = sources.length;
    if (writable && fencer && owned?.map.isUnclean(generation) && !fencer.has(index)) this.fence(block, writable);
  }

  confirmClosed(): void {
    this.closed?.confirm();
  }

  isImmutable(generation: Generation): boolean {
    return this.closed?.isImmutable(generation) ?? true;
  }

  private openClosed({ generation, index }: ObjectName): BlockObject {
    if (generation === ZEROS.generation) return ZEROS;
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
      (error: unknown) => this.fenceFailed(block, ArchipelagoError.from(error, `fencing block ${block.index}`)),
    );
  }

  /** Fails the queued I/O up to the first change of the whole block, from which on no I/O needs the object. */
  private async fenceFailed(block: Block, error: ArchipelagoError): Promise<void> {
    const { volume } = this;
    const { queue } = block;
    let change = error.code === 'stale-epoch' ? null : queue.first;
    while (change !== null && !volume.coversBlock(block, change)) change = change.next;
    if (change === null) return this.fenceEnded(block, error);
    for (let io = queue.shift(); io !== change; io = queue.shift()) volume.complete(io!, block.describe(error));
    const failure = await volume.replace(block, change);
    volume.complete(change, failure);
    this.fenceEnded(block, failure === null ? null : error);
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

  private forget({ index, weight }: Block): void {
    if (this.blocks.delete(index)) this.budget.record(-weight);
  }

  /** Second-chance eviction: blocks used since the last pass stay for one more. */
  private forgetUnused(): void {
    let busyBlocks = 0;
    for (const block of this.blocks.values()) {
      if (!block.idle) busyBlocks++;
      else if (!block.used) {
        block.releaseObjects();
        this.forget(block);
      }
      block.used = false;
    }
    // No pass evicts a busy block, so a pass for each new block would take quadratic time.
    this.graceBlocks = Math.floor(busyBlocks / 4);
  }

  /** Drops all blocks, which must be idle. */
  clear(): void {
    for (const block of this.blocks.values()) {
      assert(block.idle, 'cached blocks are dropped only after a drain');
      block.releaseObjects();
      this.forget(block);
    }
  }
}
