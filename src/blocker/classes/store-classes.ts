/** The part of the store's contract that concerns storage classes. */
import type { Generation } from '../../base/index.ts';
import type { ObjectName } from '../store.ts';
import type { UploadGate } from '../upload-gate.ts';
import type { ClassDefinition, ClassEntry } from './class-list.ts';
import type { Mover } from './mover.ts';

export interface StoreClasses {
  /** True once this process knows that the store has had a class. */
  readonly isInUse: boolean;
  /** Reads the classes besides the default one. */
  list(): Promise<readonly ClassEntry[]>;
  /** Rejects with the cause unless this process can use the pool for the class. It changes nothing. */
  checkPool(definition: ClassDefinition): Promise<void>;
  /** Like `NodeStore.checkAccess`, for one class. It waits while the pool stalls. */
  checkAccess(className: string): Promise<void>;
  /** Adds a class, or opens it again. Programs without classes then refuse the store. */
  add(definition: ClassDefinition): Promise<void>;
  /** Refuses new objects in a class. Resolves to the value that `remove` needs, or null if there is no such class. */
  close(className: string): Promise<number | null>;
  reopen(className: string): Promise<void>;
  /** Counts the block objects in a class, up to `limit`. */
  countObjects(className: string, limit: number): Promise<number>;
  /** The caller must have found the class empty after `close`. */
  remove(className: string, closedAt: number): Promise<void>;
  /** Tells where the objects of a generation were written, which saves their first read a search. */
  expect(generation: Generation, className: string): void;
  /** Returns null if no class has the object. */
  locate(name: ObjectName): Promise<{ readonly className: string; readonly sizeBytes: number } | null>;
  /** The admission of new data to one class. That of the default class is `BlockStore.uploads`. */
  gateOf(className: string): UploadGate | undefined;
  /** The admission of records of the object index. With classes, it depends on no class. */
  readonly recordGate: UploadGate | undefined;
  /** `run` must be a generation that was allocated for this run of a move. */
  beginMove(className: string, run: Generation): Promise<Pick<Mover, 'move' | 'isYielding'>>;
  endMove(): Promise<void>;
}
