/** The store of a volume's owner: the log and its header, the pages and, through `SimObject`, the block objects. */
import { ArchipelagoError, type Epoch, type Generation, type VolumeId } from '../../../src/base/index.ts';
import { storeClosed, superseded } from '../../../src/blocker/errors.ts';
import type {
  ObjectName,
  SlotStore,
  StoreWaiter,
  UnsyncedWatch,
  VolumeStore,
  WritableBlockObject,
} from '../../../src/blocker/store.ts';
import { type SimLog, settleLog } from './disk.ts';
import { SimFile } from './file.ts';
import { SimObject } from './object.ts';
import { NOTHING, type OperationKind } from './operation.ts';
import { SimSlots } from './slots.ts';
import type { SimStore } from './store.ts';

const writtenPages = new WeakMap<SimFile, Uint8Array>();

export class SimVolumeStore implements VolumeStore {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly store: SimStore;
  readonly slots?: SlotStore;
  /** The block indexes whose changes a full disk accepts. */
  readonly forced = new Set<number>();
  readonly dirtyObjects = new Map<string, ObjectName>();
  private readonly dirtyPages = new Set<string>();
  private readonly log: SimLog;
  private readonly logs: Map<number, SimLog>;
  /**
   * The open objects, by name. An operation uses the descriptor that exists at its submission, or else opens the object
   * by name when it runs.
   */
  readonly descriptors = new Map<string, SimFile>();
  inFlightOperations = 0;
  private failure: ArchipelagoError | null = null;
  private appending = false;
  private closed = false;

  constructor(store: SimStore, volume: VolumeId, epoch: Epoch, log: SimLog, logs: Map<number, SimLog>) {
    this.store = store;
    this.volume = volume;
    this.epoch = epoch;
    this.log = log;
    this.logs = logs;
    const { slots } = store.disk;
    if (slots === null) return;
    if (!slots.has(volume)) slots.set(volume, { count: 0, objects: new Map() });
    this.slots = new SimSlots(this, slots.get(volume)!);
  }

  forceChanges(index: number, work: () => Promise<void>): Promise<void> {
    this.forced.add(index);
    return work().finally(() => this.forced.delete(index));
  }

  object(generation: Generation, index: number): WritableBlockObject {
    return new SimObject(this.store, this, generation, index);
  }

  get isExact(): boolean {
    return this.store.disk.isExact;
  }

  /** True if no write of this owner can reach the disk any more. */
  get isOver(): boolean {
    return this.store.dead || (this.closed && this.inFlightOperations === 0);
  }

  /** True if a later owner has taken over, and so ignores further records of this one. */
  get isSuperseded(): boolean {
    for (const epoch of this.logs.keys()) if (epoch > this.epoch) return true;
    return false;
  }

  private get isLogFenced(): boolean {
    return this.slots !== undefined && this.isSuperseded;
  }

  get supersededError(): ArchipelagoError {
    return superseded(this.volume, this.epoch, Math.max(...this.logs.keys()));
  }

  /**
   * Submits a data-path operation. `land` applies all of it, and `some` a part. A full disk rejects it if `takesRoom`
   * returns true when it runs.
   */
  submit(
    waiter: StoreWaiter,
    kind: OperationKind,
    land: () => ArchipelagoError | null,
    some: () => void,
    needsSpace: () => boolean = () => false,
  ): boolean {
    const { store } = this;
    const part = this.isExact ? NOTHING : some;
    const run = (): ArchipelagoError | null => {
      store.disk.operations++;
      const isRefused = store.disk.isFull && needsSpace();
      const error =
        this.failure ?? (isRefused ? new ArchipelagoError('no-space', 'simulated: full') : store.fault(kind));
      if (error === null) return land();
      if (error !== this.failure) part();
      return error;
    };
    if (!store.dead && this.failure === null && store.prng.chance(store.atOnce)) {
      const error = run();
      if (error === null) return true;
      store.start({ run: () => waiter.storeDone(error), die: NOTHING });
      return false;
    }
    const die = () => {
      const lot = store.prng.below(3);
      if (lot === 0) land();
      else if (lot === 1) part();
    };
    this.later(() => waiter.storeDone(run()), die, kind);
    return false;
  }

  /** Queues an operation, which counts as in flight until it has run. */
  later(run: () => void, die: () => void, kind?: OperationKind): void {
    this.inFlightOperations++;
    const end = (): void => {
      this.inFlightOperations--;
      run();
    };
    this.store.start({ run: end, die, ...(kind && { kind }) });
  }

  appendJournal(
    segment: number,
    position: number,
    bytes: Uint8Array,
    waiter: StoreWaiter,
    evenWhenFull = false,
  ): boolean {
    if (this.appending) throw new Error('journal appends of one volume are made one at a time');
    this.appending = true;
    const file = (): SimFile => {
      let found = this.log.segments.get(segment);
      if (found === undefined) {
        found = new SimFile();
        this.log.segments.set(segment, found);
      }
      if (found.length < position) throw new Error('a journal append leaves no gap');
      found.truncate(position);
      return found;
    };
    const land = () => {
      if (this.isLogFenced) return this.supersededError;
      file().write(position, bytes);
      const { faults, prng, disk } = this.store;
      if (!faults.ambiguousAppend || !prng.chance(faults.ambiguousAppend)) return null;
      disk.counts.ambiguousAppends++;
      return new ArchipelagoError('io-error', 'simulated: the outcome of the append is unknown');
    };
    const ended = {
      storeDone: (error: ArchipelagoError | null) => {
        this.appending = false;
        waiter.storeDone(error);
      },
    };
    const part = (): void => {
      const to = this.store.prng.below(bytes.byteLength + 1);
      file().write(position, bytes.subarray(0, to));
    };
    const done = this.submit(
      ended,
      bytes.byteLength === 0 ? 'cut' : 'change',
      land,
      part,
      () => bytes.byteLength > 0 && !evenWhenFull,
    );
    if (done) this.appending = false;
    return done;
  }

  dropSegments(segment: number): Promise<void> {
    return this.promise(() => {
      for (const [number, file] of this.log.segments) {
        if (number >= segment) continue;
        this.log.segments.delete(number);
        this.log.removed.set(number, file);
      }
    });
  }

  async writeHeader(bytes: Uint8Array, after?: Promise<void>): Promise<void> {
    const copy = bytes.slice();
    await after;
    const land = () => {
      this.settle();
      this.log.header = copy;
    };
    const die = () => {
      if (this.store.prng.chance(0.5)) land();
    };
    return this.promise(() => {
      if (this.isLogFenced) throw this.supersededError;
      const error = this.store.fault('change');
      if (error?.code === 'io-error') {
        die();
        this.failure = error;
      }
      if (error) throw error;
      land();
    }, die);
  }

  writePage(generation: Generation, sequence: number, bytes: Uint8Array): Promise<void> {
    const name = `${generation}/${sequence}`;
    const copy = bytes.slice();
    const write = (part: boolean) => {
      const { pages } = this.store.disk;
      let file = pages.get(name);
      if (file === undefined) {
        file = new SimFile();
        pages.set(name, file);
      } else if (
        writtenPages.get(file) !== undefined &&
        Buffer.compare(writtenPages.get(file) as Uint8Array, copy) !== 0
      ) {
        throw new Error(`page ${name} is written twice with different bytes`);
      }
      writtenPages.set(file, copy);
      this.dirtyPages.add(name);
      if (part) this.store.landPartly(file, 0, copy);
      else file.write(0, copy);
    };
    return this.promise(
      () => {
        const error = this.store.fault('change');
        if (error) {
          if (!this.isExact) write(true);
          throw error;
        }
        write(false);
      },
      () => {
        if (this.store.prng.chance(0.7)) write(!this.isExact && this.store.prng.chance(0.5));
      },
    );
  }

  sync(): Promise<void> {
    return this.syncWith([...this.log.segments.values()]);
  }

  syncObjects(): Promise<void> {
    return this.syncWith([]);
  }

  private syncWith(segments: readonly SimFile[]): Promise<void> {
    const { disk } = this.store;
    const unsynced = this.log.unsynced;
    const files: SimFile[] = [];
    if (unsynced) files.push(...disk.pages.values());
    const objects = unsynced ? new Map(disk.objects) : new Map<string, SimFile>();
    for (const name of this.dirtyObjects.keys()) {
      const file = disk.objects.get(name);
      if (file !== undefined) objects.set(name, file);
    }
    files.push(...objects.values());
    for (const name of this.dirtyPages) files.push(...[disk.pages.get(name)].filter((file) => file !== undefined));
    files.push(...segments);
    return this.finishSync(files, () => {
      // An object that any owner has fenced since then is a different file.
      for (const [name, file] of objects) if (disk.objects.get(name) === file) disk.replaced.delete(name);
      for (const [name] of this.dirtyObjects) {
        if (!disk.objects.get(name)?.isDirty && !disk.replaced.has(name)) this.dirtyObjects.delete(name);
      }
      for (const name of this.dirtyPages) if (!disk.pages.get(name)?.isDirty) this.dirtyPages.delete(name);
      if (unsynced) this.log.unsynced = false;
    });
  }

  syncJournal(): Promise<void> {
    const segments = [...this.log.segments.values()];
    const isTearable = segments.some(({ dirtySectors }) => dirtySectors > 1);
    const synced = this.finishSync(segments, NOTHING);
    if (isTearable) {
      this.store.tearableSyncs++;
      const end = () => this.store.tearableSyncs--;
      synced.then(end, end);
    }
    return synced;
  }

  private finishSync(files: readonly SimFile[], then: () => void): Promise<void> {
    const captured = files.filter((file) => file.isDirty).map((file) => file.capture());
    return this.promise(() => {
      if (this.store.prng.chance(this.store.faults.syncError)) {
        for (const done of captured) if (this.store.prng.chance(0.5)) done();
        this.failure = new ArchipelagoError('io-error', 'simulated: sync failed');
        throw this.failure;
      }
      this.settle();
      for (const done of captured) done();
      then();
    });
  }

  /** The result may be outdated by the time that it arrives. */
  async isUnsealed(): Promise<boolean> {
    const { store, log, logs } = this;
    const isUnsealed = await store.promise(
      () => !store.fault('read') && store.disk.logs.get(this.volume) === logs && !this.isSuperseded && !log.isSealed,
    );
    return store.promise(() => isUnsealed);
  }

  unsynced(): ObjectName[] {
    return [...this.dirtyObjects.values()];
  }

  watchUnsynced(): UnsyncedWatch {
    return { take: () => this.unsynced(), close: () => undefined };
  }

  adoptUnsynced(names: Iterable<ObjectName>): void {
    for (const { generation, index } of names) this.dirtyObjects.set(`${generation}/${index}`, { generation, index });
  }

  async close(): Promise<void> {
    this.failure ??= storeClosed('the volume store');
    this.closed = true;
  }

  /** Makes the copied log durable at its first sync, and deletes the older logs. */
  settle(): void {
    if (this.log.settled) return;
    settleLog(this.log);
    for (const epoch of this.logs.keys()) if (epoch < this.epoch) this.logs.delete(epoch);
  }

  private promise(operation: () => void, die: () => void = NOTHING): Promise<void> {
    this.inFlightOperations++;
    return this.store.promise(() => {
      this.inFlightOperations--;
      if (this.failure) throw this.failure;
      operation();
    }, die);
  }
}
