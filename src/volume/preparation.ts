/**
 * The receiving side of a handover (`handover.ts`): the state that the owner sends to this node before it stops. It is
 * valid for one attempt only. Until the final message it may be discarded at any time, because that message is then
 * rejected.
 */
import type { Epoch, VolumeId } from '../base/index.ts';
import { type BlockStore, type ObjectHold, type ObjectName, ObjectNames, type VolumeStore } from '../blocker/index.ts';
import { decodeHeader, PagedTree } from '../mapper/index.ts';
import { logOf } from '../registry/generations.ts';
import type { VolumeRecord } from '../registry/index.ts';
import type { VolumeContext } from './context.ts';

/** The maximum time that the owner waits for the preload. Remaining pages are loaded on demand. */
const PRELOAD_MS = 1000;

/** Identifies the attempt of a message, and the number of ids sent earlier in that attempt. */
export interface AttemptMessage {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly attempt: number;
  readonly idCount: number;
}

export class Preparation {
  readonly epoch: Epoch;
  readonly names = new ObjectNames();
  private readonly blockStore: Pick<BlockStore, 'hold'>;
  private held: ObjectHold[] = [];
  private readonly attempt: number;
  private idCount = 0;
  private tree: PagedTree | null = null;
  private hasEnded = false;

  constructor({ epoch, attempt }: AttemptMessage, blockStore: Pick<BlockStore, 'hold'>) {
    this.blockStore = blockStore;
    this.epoch = epoch;
    this.attempt = attempt;
  }

  /** False if a write-back error of some of the block objects might not reach this process. */
  get holdsAll(): boolean {
    return this.held.every(({ isComplete }) => isComplete);
  }

  /** An owner numbers its attempts in order, and a different owner has a different epoch. */
  isOlderThan({ epoch, attempt }: AttemptMessage): boolean {
    return this.epoch < epoch || (this.epoch === epoch && this.attempt < attempt);
  }

  /** Returns false if an earlier message is missing, or if this one belongs to another attempt. */
  add({ epoch, attempt, idCount }: AttemptMessage, names: readonly ObjectName[]): boolean {
    if (this.hasEnded || this.epoch !== epoch || this.attempt !== attempt || this.idCount !== idCount) return false;
    for (const name of names) this.names.add(name);
    if (names.length > 0 && this.blockStore.hold) this.held.push(this.blockStore.hold(names));
    this.idCount += names.length;
    return true;
  }

  /** Resolves when most pages of the map are loaded, or after `PRELOAD_MS`. */
  async preload({ blockStore, pageCache, clock }: VolumeContext, record: VolumeRecord): Promise<void> {
    const { sizeBytes, blockSizeBytes } = record;
    const log = logOf(record);
    const header = await blockStore.readHeader(log);
    if (header === null || this.hasEnded) return;
    this.tree = new PagedTree(blockStore, decodeHeader(header, log).header.root, pageCache);
    const loaded = this.tree.preload(Math.ceil(sizeBytes / blockSizeBytes));
    await new Promise<void>((resolve, reject) => {
      const timer = clock.setTimer(PRELOAD_MS, resolve);
      loaded.then(resolve, reject).finally(() => timer.cancel());
    });
  }

  /** Stops accepting ids. */
  end(): void {
    this.hasEnded = true;
  }

  /** Transfers the preloaded tree to the caller. */
  takeTree(): PagedTree | null {
    const { tree } = this;
    this.tree = null;
    return tree;
  }

  /** Passes the unsynced block objects to the new owner's store. */
  adoptInto(store: Pick<VolumeStore, 'adoptUnsynced'>): void {
    const { held } = this;
    this.held = [];
    store.adoptUnsynced(this.names, () => {
      for (const hold of held) hold.release();
    });
  }

  drop(): void {
    this.end();
    this.takeTree()?.close();
    for (const hold of this.held) hold.release();
    this.held = [];
  }
}

/** The handover attempt that is being prepared for one volume. */
export class Preparations {
  private readonly context: VolumeContext;
  private current: Preparation | null = null;

  constructor(context: VolumeContext) {
    this.context = context;
  }

  /**
   * Handles a `PREPARE` message. The first one of an attempt has no ids, and is acknowledged once much of the map is
   * loaded. Returns false if the attempt cannot lead to a handover.
   */
  async prepare(message: AttemptMessage, names: readonly ObjectName[], record: VolumeRecord): Promise<boolean> {
    if (message.idCount > 0 || names.length > 0) return this.current?.add(message, names) ?? false;
    if (message.epoch <= record.epoch || (this.current !== null && !this.current.isOlderThan(message))) return false;
    this.current?.drop();
    const preparation = new Preparation(message, this.context.blockStore);
    this.current = preparation;
    await preparation.preload(this.context, record).catch((error: unknown) => {
      // The preload is only an optimization.
      this.context.log.info({ volume: record.id, error: String(error) }, 'could not preload the map for a handover');
    });
    return this.current === preparation;
  }

  /** Adds the final ids. Returns null if they do not belong to the prepared attempt. */
  finish(message: AttemptMessage, names: readonly ObjectName[]): Preparation | null {
    const { current } = this;
    if (!current?.add(message, names)) return null;
    current.end();
    this.current = null;
    return current;
  }

  /** Discards a preparation for an epoch up to `upTo`, which can no longer lead to a handover. */
  forget(upTo: Epoch): void {
    if (this.current === null || this.current.epoch > upTo) return;
    this.current.drop();
    this.current = null;
  }
}
