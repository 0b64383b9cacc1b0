/** What a driver provides for storage classes: a pool for each class, and a place for the list of classes. */
import { ArchipelagoError, hasReason } from '../../base/index.ts';
import type { ObjectName, ObjectRange } from '../store.ts';
import type { ClassEntry, ClassList } from './class-list.ts';

/**
 * The block objects of one class. Each operation opens the pool if necessary, and is atomic. A stamp is stored as the
 * epoch of an object, and an operation with a stamp fails with `stale-epoch` on an object with a higher one.
 */
export interface Pool {
  readonly className: string;
  /** Handles of objects may be used only while this is true. */
  readonly isOpen: boolean;
  /** Verifies that the pool is that of its class. Rejects with `poolLost` if it is gone. */
  open(): Promise<void>;
  /** Returns null if the object is missing. */
  sizeOf(name: ObjectName): Promise<number | null>;
  /** Fills `into` from the start of the object, with zeros beyond its end. Returns false if it is missing. */
  read(name: ObjectName, into: Uint8Array): Promise<boolean>;
  /** Returns false if the object exists. */
  create(name: ObjectName, ranges: readonly ObjectRange[], stamp: number): Promise<boolean>;
  /** Returns false if the object is missing. */
  stamp(name: ObjectName, stamp: number): Promise<boolean>;
  /** A missing object is not an error. */
  remove(name: ObjectName, stamp: number): Promise<void>;
  /** See `BlockStore.restoreBlock`. The object keeps its stamp. */
  restore(name: ObjectName, bytes: Uint8Array): Promise<void>;
}

export interface PoolDriver<Of extends Pool> {
  readonly defaultPool: Of;
  /** Does no I/O. */
  poolOf(entry: ClassEntry): Of;
  /** Returns null if the store has no list. */
  readList(): Promise<ClassList | null>;
  /** Stores the list if the stored one has the preceding revision. Returns false otherwise. */
  replaceList(next: ClassList): Promise<boolean>;
}

/** The code differs from that of a missing object, so that nobody takes a lost pool for an empty one. */
export function poolLost(className: string, problem: string, cause?: unknown): ArchipelagoError {
  return new ArchipelagoError('io-error', `the class '${className}' is unusable: ${problem}`, {
    cause,
    reason: 'pool-lost',
    hint: 'give a renamed pool its name back; the data of a deleted pool must be restored from backups',
  });
}

/** For work that a lost pool must not stop, because it has nothing to do there. */
export function unlessLost<Result>(work: Promise<Result>): Promise<Result | null> {
  return work.catch((error: unknown) => (hasReason(error, 'pool-lost') ? null : Promise.reject(error)));
}
