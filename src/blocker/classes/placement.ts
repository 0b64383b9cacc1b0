/**
 * Finds the pool of a block object. A name says what an object contains, never where it is.
 *
 * Terms: a *round* asks all pools at once for one object. A *hint* is the class in which an object of a generation was
 * last found.
 *
 * Invariant: a reachable object is complete in at least one pool, and a writable one is in exactly one. A move can pass
 * between two probes of a round, but each of its runs moves an object once, and only `RECENT_RUNS` runs may do so under
 * one revision of the list. An object is thus missing once more rounds than that have missed it under one revision.
 */
import {
  ArchipelagoError,
  BoundedMap,
  CoalescedRuns,
  DEFAULT_CLASS,
  type Generation,
  hasReason,
  Semaphore,
} from '../../base/index.ts';
import { objectMissing } from '../errors.ts';
import type { ObjectName } from '../store.ts';
import { type ClassEntry, type ClassList, listDamaged, NO_CLASSES, unknownClass } from './class-list.ts';
import { type Pool, type PoolDriver, unlessLost } from './pool.ts';

const MAX_HINTS = 65_536;
/** A run may delete copies for this many revisions, from its announcement on. It exceeds the moves that run at once. */
export const RECENT_RUNS = 4;
/** Further probes of a pool wait, and are dropped when another pool has the object. A stalled pool thus queues none. */
const PROBES_PER_POOL = 256;

export interface Copy<Of extends Pool> {
  readonly pool: Of;
  readonly sizeBytes: number;
}

interface KnownPool<Of extends Pool> {
  readonly pool: Of;
  /** Null for the default class. */
  readonly entry: ClassEntry | null;
  readonly probes: Semaphore;
}

export class ClassPlacement<Of extends Pool> {
  /** The list as it was last read. */
  list = NO_CLASSES;
  /** True once the store is known to have had a class. Until then, only a miss or an unknown class reads the list. */
  hasClasses = false;
  private readonly driver: PoolDriver<Of>;
  private readonly onFirstClass: () => void;
  /** By class, in the order of the list, after the default one. */
  private known: ReadonlyMap<string, KnownPool<Of>>;
  private readonly hints = new BoundedMap<Generation, string>(MAX_HINTS);
  private readonly refreshes = new CoalescedRuns(() => this.readList());

  constructor(driver: PoolDriver<Of>, onFirstClass: () => void = () => undefined) {
    this.driver = driver;
    this.onFirstClass = onFirstClass;
    this.known = new Map([[DEFAULT_CLASS, knownPool(driver.defaultPool, null)]]);
  }

  get defaultPool(): Of {
    return this.driver.defaultPool;
  }

  get pools(): Of[] {
    return Array.from(this.known.values(), ({ pool }) => pool);
  }

  /** Reads the list. The read starts after the call. */
  refresh(): Promise<void> {
    return this.refreshes.run();
  }

  /** Declares that the store must have a list. */
  expectClasses(): void {
    if (this.hasClasses) return;
    this.hasClasses = true;
    this.onFirstClass();
  }

  /** Repeats `change` until no other change comes first. Resolves to the stored list. */
  async change(change: (list: ClassList) => readonly ClassEntry[]): Promise<ClassList> {
    for (;;) {
      const before = (await this.driver.readList()) ?? NO_CLASSES;
      const next = { revision: before.revision + 1, classes: change(before) };
      if (!(await this.driver.replaceList(next))) continue;
      await this.refresh();
      return next;
    }
  }

  /** Returns the pool of a class, which may be closed or not open yet. An unknown class reads the list again. */
  async poolOf(className: string): Promise<Of> {
    if (!this.known.has(className)) await this.refresh();
    const known = this.known.get(className);
    if (known === undefined) throw unknownClass(className);
    return known.pool;
  }

  /** Returns the open pool in which a class takes new objects now. */
  async poolForNew(className: string): Promise<Of> {
    if (className !== DEFAULT_CLASS) await this.refresh();
    const pool = this.known.get(className)?.pool;
    if (pool === undefined || !this.takesNew(pool)) throw classClosed(className);
    await pool.open();
    return pool;
  }

  /**
   * Must follow the creation of an object that no record of a volume protects, and precede any reliance on it. A
   * removal closes the class and then lists its pool, so either it finds the object, or this call rejects.
   */
  async confirmOpen(pool: Of): Promise<void> {
    if (pool === this.defaultPool) return;
    await this.refresh();
    if (!this.takesNew(pool)) throw classClosed(pool.className);
  }

  /** Tells where the objects of a generation were written, unless they have been found since. */
  expect(generation: Generation, className: string): void {
    if (!this.hints.has(generation)) this.hints.set(generation, className);
  }

  /** Returns the pool to try first, or null if only `locate` can tell. `className` is that of the caller. */
  guess(generation: Generation, className: string | null): Of | null {
    const likely = this.hints.get(generation) ?? className ?? (this.known.size === 1 ? DEFAULT_CLASS : null);
    return (likely === null ? undefined : this.known.get(likely)?.pool) ?? null;
  }

  /** Like `guess`, but returns an open pool, for which it may have to search. */
  async locate(name: ObjectName, className: string | null): Promise<Of> {
    const likely = this.hints.get(name.generation) ?? className;
    if (likely !== null && !this.known.has(likely)) await this.refresh();
    const pool = this.guess(name.generation, className);
    // If the object is in a pool that does not open, the search reports that.
    await pool?.open().catch(() => undefined);
    return pool?.isOpen ? pool : (await this.find(name)).pool;
  }

  /** Returns the first copy that responds. Fails with `not-found` only if every pool lacks the object. */
  async find(name: ObjectName): Promise<Copy<Of>> {
    for (let misses = 0; ; ) {
      const { revision } = this.list;
      const found = await this.probeAll(name);
      if (!(found instanceof Error)) {
        if (this.hasClasses) this.hints.set(name.generation, found.pool.className);
        return found;
      }
      await this.refresh();
      misses = this.list.revision === revision ? misses + 1 : 0;
      if (misses > RECENT_RUNS || !this.hasClasses) throw found;
    }
  }

  /** Rejects if the object may be in a lost pool. */
  exists(name: ObjectName): Promise<boolean> {
    return this.find(name).then(
      () => true,
      (error: ArchipelagoError) => (error.code === 'not-found' ? false : Promise.reject(error)),
    );
  }

  /** Like `find`, but returns null if no pool that still exists has the object. */
  findIfAny(name: ObjectName): Promise<Copy<Of> | null> {
    return this.find(name).catch((error: unknown) => (isMiss(error) ? null : Promise.reject(error)));
  }

  /** Waits for all pools, and returns their copies. The result is empty only if `findIfAny` finds none. */
  async findAll(name: ObjectName): Promise<Copy<Of>[]> {
    const { pools } = this;
    const sizes = await Promise.all(pools.map((pool) => unlessLost(pool.sizeOf(name))));
    const copies = pools.flatMap((pool, at) => (sizes[at] === null ? [] : { pool, sizeBytes: sizes[at]! }));
    return copies.length > 0 || (await this.findIfAny(name)) === null ? copies : this.findAll(name);
  }

  /** Resolves to the first hit. After misses only, it resolves to the error of a pool, or else to `not-found`. */
  private probeAll(name: ObjectName): Promise<Copy<Of> | Error> {
    const { promise, resolve } = Promise.withResolvers<Copy<Of> | Error>();
    const found = new AbortController();
    const probes = Array.from(this.known.values(), async ({ pool, probes }) => {
      const sizeBytes = await probes.run(() => pool.sizeOf(name), { signal: found.signal });
      if (sizeBytes === null) return;
      resolve({ pool, sizeBytes });
      found.abort(null);
    });
    void Promise.allSettled(probes).then((results) => {
      if (found.signal.aborted) return;
      const errors = results.flatMap((result) => (result.status === 'rejected' ? (result.reason as Error) : []));
      resolve(errors.find((error) => !isMiss(error)) ?? errors[0] ?? objectMissing(name.generation, name.index));
    });
    return promise;
  }

  private takesNew(pool: Of): boolean {
    const known = this.known.get(pool.className);
    return known?.pool === pool && known.entry?.closedAt === undefined;
  }

  private async readList(): Promise<void> {
    const list = await this.driver.readList();
    if (list === null && this.hasClasses) throw listDamaged('is missing');
    if (list === null) return;
    // A hint may name a pool that a move has emptied, and that stalls later.
    if (list.revision !== this.list.revision) this.hints.clear();
    const pools = list.classes.map((entry) => {
      const before = this.known.get(entry.name);
      const isSame = before?.entry?.id === entry.id && before.entry.pool === entry.pool;
      return [entry.name, isSame ? { ...before, entry } : knownPool(this.driver.poolOf(entry), entry)] as const;
    });
    this.known = new Map([[DEFAULT_CLASS, this.known.get(DEFAULT_CLASS)!], ...pools]);
    this.list = list;
    this.expectClasses();
  }
}

/** Returns true for the error of a pool that lacks an object, which another pool may have. */
export function isMiss(error: unknown): boolean {
  return hasReason(error, 'pool-lost') || (error instanceof ArchipelagoError && error.code === 'not-found');
}

function knownPool<Of extends Pool>(pool: Of, entry: ClassEntry | null): KnownPool<Of> {
  return { pool, entry, probes: new Semaphore(PROBES_PER_POOL) };
}

function classClosed(className: string): ArchipelagoError {
  return new ArchipelagoError('conflict', `the class '${className}' takes no new data: it was or is being removed`, {
    hint: 'see `archipelago class ls`; `archipelago class create` with the same pool opens it again',
  });
}
