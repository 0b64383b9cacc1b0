/**
 * The memory store, with the faults of a real one: it can be full, refuse registry backups, and lose or damage a log.
 */
import { ArchipelagoError, type Epoch, type VolumeId } from '../../../../src/base/index.ts';
import { overriding } from '../../../../src/blocker/encryption/overriding.ts';
import { refuse } from '../../../../src/blocker/errors.ts';
import { encryptStore, type NodeStore, openMemoryStore, type VolumeStore } from '../../../../src/blocker/index.ts';
import { ObjectCache } from '../../../../src/blocker/object-cache.ts';
import { SIM_KEY } from '../../encryption.ts';
import { type Logging, logSpaceOf } from '../../logging.ts';

const CACHE_BYTES = 1 << 20;

/** The memory store's own record of a log. */
export interface StoredLog {
  header: Uint8Array | null;
  readonly segments: Map<number, { readonly bytes: Uint8Array; readonly length: number }>;
}

export class FaultyStore {
  /** The driver. It has ciphertext if the store is encrypted. */
  readonly store: NodeStore;
  /** The store as a node reads it, without a cache. */
  readonly plaintext: NodeStore;
  /** True: it behaves like RADOS, where every acknowledged write is durable. False: like the file store. */
  isExact = false;
  /** `blocks`: only the reserve for pages and logs is left. `everything`: the reserve is used up too. */
  fullFor: 'blocks' | 'everything' | null = null;
  /** Writes of registry backups fail with an I/O error, so the backup in the store becomes stale. */
  refusesBackups = false;
  /** Writes a part of a registry backup whatever the faults. */
  readonly replacePart: NodeStore['backups']['writePart'];

  /** While it is set, the appends of the owner with this epoch to this log are queued here. */
  slowJournal: { readonly volume: VolumeId; readonly epoch: Epoch; readonly appends: (() => void)[] } | null = null;
  private readonly caches: ObjectCache[] = [];

  constructor(isEncrypted = false, logging?: Logging, hasClasses = false) {
    const store = openMemoryStore({ hasClasses });
    this.store = store;
    this.replacePart = store.backups.writePart;
    if (logging) store.measureLogSpace = async () => logSpaceOf(logging, this.fullFor !== null);
    const [takeOver, writeBlock] = [store.takeOver.bind(store), store.writeBlock.bind(store)];
    store.takeOver = async (...parameters) => {
      const takeover = await takeOver(...parameters);
      this.limit(takeover.store);
      // As the file store does, which leaves no log in the place of a missing one.
      const abandon = async () => void (takeover.from === null && this.logs.delete(takeover.store.volume));
      Object.assign(takeover.store, this.isExact ? { isExact: true } : { abandon });
      return takeover;
    };
    store.writeBlock = (...parameters) =>
      this.fullFor === null ? writeBlock(...parameters) : Promise.reject(noSpace());
    const remove = store.remove.bind(store);
    store.remove = (kind, names) => {
      // A cached copy in any process would hide that GC has deleted a block that is in use.
      if (kind === 'object')
        for (const cache of this.caches) for (const { generation, index } of names) cache.forget(generation, index);
      return remove(kind, names);
    };
    store.backups.writePart = async (...parameters) => {
      if (this.refusesBackups) throw new ArchipelagoError('io-error', 'the store has refused the write');
      if (this.fullFor === 'everything') throw noSpace();
      await this.replacePart(...parameters);
    };
    this.plaintext = isEncrypted ? encryptStore(store, SIM_KEY) : store;
  }

  /** Returns the store as one process sees it: through its own object cache, as on RADOS. */
  open(): NodeStore {
    const cache = new ObjectCache(CACHE_BYTES, (generation, index) => this.store.immutableObject(generation, index));
    this.caches.push(cache);
    const cached: Partial<NodeStore> = {
      immutableObject: (generation, index) => cache.object(generation, index),
      evict: ({ generation, index }) => cache.forget(generation, index),
    };
    if (this.plaintext.cipher) return encryptStore(overriding(this.store, cached), SIM_KEY);
    return new Proxy(this.store, { get: (store, name: keyof NodeStore) => cached[name] ?? store[name] });
  }

  get logs(): Map<VolumeId, StoredLog> {
    return (this.store as unknown as { logs: Map<VolumeId, StoredLog> }).logs;
  }

  private limit(log: VolumeStore): void {
    const [object, appendJournal, writePage] = [
      log.object.bind(log),
      log.appendJournal.bind(log),
      log.writePage.bind(log),
    ];
    const forced = new Set<number>();
    log.forceChanges = (index, work) => {
      forced.add(index);
      return work().finally(() => forced.delete(index));
    };
    const slots = log.slots!;
    const writeSlot = slots.write.bind(slots);
    slots.write = (slot, position, bytes, evenWhenFull) =>
      this.fullFor === 'everything' && !evenWhenFull
        ? Promise.reject(noSpace())
        : writeSlot(slot, position, bytes, evenWhenFull);
    log.object = (...name) => {
      const block = object(...name);
      const hasSpace = () => this.fullFor === null || forced.has(block.index);
      for (const method of ['create', 'write'] as const) {
        const write = block[method].bind(block);
        block[method] = (offset, data, waiter) =>
          hasSpace() ? write(offset, data, waiter) : refuse(waiter, noSpace());
      }
      const createRanges = block.createRanges.bind(block);
      block.createRanges = (ranges, waiter) => (hasSpace() ? createRanges(ranges, waiter) : refuse(waiter, noSpace()));
      return block;
    };
    log.appendJournal = (segment, position, bytes, waiter, evenWhenFull) => {
      if (this.fullFor === 'everything' && !evenWhenFull) return refuse(waiter, noSpace());
      const append = () => appendJournal(segment, position, bytes, waiter, evenWhenFull);
      if (this.slowJournal?.volume !== log.volume || this.slowJournal.epoch !== log.epoch) return append();
      this.slowJournal.appends.push(() => append() && waiter.storeDone(null));
      return false;
    };
    log.writePage = (...page) => (this.fullFor === 'everything' ? Promise.reject(noSpace()) : writePage(...page));
  }
}

function noSpace(): ArchipelagoError {
  return new ArchipelagoError('no-space', 'the store is full');
}
